// SPDX-License-Identifier: GPL-2.0-or-later
import { v5 as namedUuid } from "uuid";
import { inNetworkPool } from "./disk_ref.ts";
import { IMAGES_ROOT, isBelow, isOwn, SEEDS_ROOT, VARIABLES_ROOT } from "../paths.ts";

/**
 * What a pool of files is, by the type of its file system:
 * - `nfs`: the directory of an NFS server.
 * - `shared`: another file system that several hosts can use at a time.
 * - `local`: a file system for a single host, or one of unknown kind, such as a bind mount.
 *
 * A LUN is shown like a pool, with the kind `lun`. A pool of volumes on a LUN has the kind `lvm`.
 */
export const POOL_KINDS = ["nfs", "shared", "local", "lun", "lvm", "rbd"] as const;
export type PoolKind = (typeof POOL_KINDS)[number];

/** What encrypts a pool's file system. `none`: nothing on the host, though a disk or an array may. */
export const POOL_ENCRYPTIONS = ["dm-crypt", "gocryptfs", "zfs", "none", "unknown"] as const;
export type PoolEncryption = (typeof POOL_ENCRYPTIONS)[number];

/** In which state a host finds a pool, the best one first. Only a LUN can be `not_allowed`. */
export const POOL_HEALTH = [
  "ok",
  "not_allowed",
  "read_only",
  "unusable",
  "other_storage",
  "not_mounted",
  "silent",
] as const;
export type PoolHealth = (typeof POOL_HEALTH)[number];

/** The reason of `not_allowed` for a LUN that its host does not use itself. */
export const NOT_ALLOWED = "no administrator has allowed it to VMs";

/** Why a pool cannot be used as it should. */
export interface PoolFault {
  readonly health: Exclude<PoolHealth, "ok">;
  /** In words, with the path. */
  readonly reason: string;
}

/**
 * What needs attention in a pool that a host can use:
 * - `full`: next to no space is left.
 * - `slow`: it takes seconds to answer.
 * - `degraded`: the storage reports trouble of its own.
 * - `long_lease`: its NFS server keeps the locks of a lost host for longer than advised.
 * - `same_client`: its NFS server may take this host and another one for the same client.
 */
export interface PoolWarning {
  readonly code: "full" | "slow" | "degraded" | "long_lease" | "same_client";
  /** In words, with the path, and with what to do. */
  readonly message: string;
}

/** The figures of a pool from the last time that it answered. */
export interface PoolFigures {
  /** MiB. */
  readonly capacity: number;
  readonly free: number;
  /** How long the answer took, in milliseconds. */
  readonly latency: number;
  /** UTC milliseconds. */
  readonly ts: number;
}

/** How often a host looks at each pool, and after how long without an answer the pool counts as silent. */
export const POOL_LOOK_MS = 10_000, POOL_SILENT_MS = 7_000;

/** A pool counts as full with less than 2 % of its capacity, and less than 1 GiB. */
export function isFull({ capacity, free }: Pick<PoolFigures, "capacity" | "free">): boolean {
  return free < Math.min(1_024, 0.02 * capacity);
}

/** What a check has proved to be wrong with a pool on one host. */
export interface HostFailure {
  readonly host: string;
  readonly name: string;
  /** When it was checked, in UTC milliseconds. */
  readonly ts: number;
  readonly problems: readonly string[];
  /** Hosts that it was compared with. A check without them cannot disprove the failure. */
  readonly peers: readonly string[];
  /** Whether it has missed a lock that another host held. */
  readonly missesLocks: boolean;
}

/** A pool of files as a host sees it. */
export interface PoolView {
  /** Where it is mounted: "/vms", or a directory below /vms/ds. */
  readonly path: string;
  readonly kind: PoolKind;
  /** The type of the file system: "nfs4". */
  readonly type: string;
  /** What is mounted: "filer:/vms". */
  readonly source: string;
  /**
   * Undefined if the pool has not answered since virtxd started. The figures may be old if it does not answer
   * now.
   */
  readonly figures: PoolFigures | undefined;
  /** Undefined if it is in order. */
  readonly fault: PoolFault | undefined;
  /** What is wrong with the way in which it is mounted, in words. */
  readonly flaws: readonly string[];
  /**
   * After how many seconds the server frees the locks of a host that is lost. Undefined if that is not known.
   */
  readonly lease: number | undefined;
  readonly warnings?: readonly PoolWarning[];
  /** What tells this host from other clients of an NFSv4 server. Undefined for other pools. */
  readonly client?: string | undefined;
  /** What checks have proved against it. */
  readonly failures?: readonly HostFailure[];
  readonly isBackupsOnly?: boolean;
  /** The UUID of the only host that mounts it. */
  readonly assignedHost?: string;
  readonly encryption?: PoolEncryption | undefined;
}

/** The rule of {@link isPoolPath}, for messages. */
export const POOL_PATH_RULE = `must be a directory below ${IMAGES_ROOT}, such as ${IMAGES_ROOT}/fast`;

/** Whether a pool beside /vms can be mounted at a path. */
export function isPoolPath(path: string): boolean {
  const isPlain = path.split("/").slice(1).every((name) => !/^\.{0,2}$|\p{Cc}/u.test(name));
  return isBelow(path, IMAGES_ROOT) && isPlain && !isOwn(path) && path.length <= 1_024 && path.isWellFormed();
}

/** For a pool that virtxd mounts. */
export function poolNameProblem(name: string): string | undefined {
  if (!/^[A-Za-z0-9][\w.-]{0,39}$/.test(name)) {
    return "must be at most 40 of A-Z a-z 0-9 _ . -, and begin with a letter or digit";
  }
  return [SEEDS_ROOT, VARIABLES_ROOT].includes(`${IMAGES_ROOT}/${name}`) ? "is reserved" : undefined;
}

/** Why virtxd does not mount anything at a path. */
export function mountPointProblem(path: string): string | undefined {
  if (!isBelow(path, IMAGES_ROOT)) return POOL_PATH_RULE;
  const problem = poolNameProblem(path.slice(IMAGES_ROOT.length + 1));
  return problem && `has a name that ${problem}`;
}

/** The id of a pool, which follows from its path: a UUID of version 5 for its file URL (RFC 9562 §5.5). */
export function poolId(path: string): string {
  return namedUuid(inNetworkPool(path) ? path : new URL(`file://${encodeURI(path)}`).href, namedUuid.URL);
}

/** The id of a LUN, which follows from its world-wide name. */
export function lunId(name: string): string {
  return poolId(`/dev/${name}`);
}
