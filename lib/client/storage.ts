// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fields } from "../std/fields.ts";

/** What needs attention in a pool. */
export interface PoolWarning {
  /** "full", "slow", "long_lease", "same_client", or a new one of a later version. */
  readonly code: string;
  readonly message: string;
}

/** A pool of files as one host sees it. */
export interface PoolOnHost {
  /** UUID. */
  readonly host: string;
  /** One of POOL_HEALTH, or a new one of a later version. */
  readonly health: string;
  /** Why it is not ok, or empty. */
  readonly reason: string;
  /** Mount options that harm VMs, with the reason. */
  readonly flaws: readonly string[];
  readonly warnings: readonly PoolWarning[];
  readonly source: string;
  /** Milliseconds. */
  readonly latency: number;
  /** When it last answered, UTC milliseconds, or 0 if unknown. */
  readonly ts: number;
}

/** A volume in a pool. */
export interface PoolVolume {
  readonly name: string;
  /** MiB. */
  readonly size: number;
  /** The UUID of the VM that has it, as far as the hosts that have answered know. */
  readonly vm: string | undefined;
}

/** A pool or a LUN, as in StorageList. */
export interface PoolItem {
  readonly uuid: string;
  /** Its path. */
  readonly name: string;
  readonly kind: string;
  readonly type: string;
  readonly source: string;
  /** MiB, or undefined if unknown. */
  readonly capacity: number | undefined;
  readonly free: number | undefined;
  /** The worst that a host sees. */
  readonly health: string;
  readonly latency: number;
  readonly ts: number;
  /** Seconds until the server frees the locks of a lost host, or undefined if unknown. */
  readonly lease: number | undefined;
  /** What keeps a LUN from two guests: "lease" or "host". Undefined for pools, or if it is unknown. */
  readonly guard: string | undefined;
  /** Whether persistent reservations fence it as well. */
  readonly fence: boolean;
  /** The UUID of the host that is named for a LUN. */
  readonly assigned: string | undefined;
  /** A wipe that has not completed: "running" or "unfinished", and the UUID of its host. */
  readonly wipe: { readonly state: string; readonly host: string } | undefined;
  /** Of a pool of volumes. Undefined for others, or if they are unknown. */
  readonly volumes?: readonly PoolVolume[] | undefined;
  readonly hosts: readonly PoolOnHost[];
  /** UUIDs. */
  readonly vms: readonly string[];
}

/** A guest that an I/O error has paused. */
export interface PausedGuest {
  /** UUID. */
  readonly vm: string;
  readonly why: string;
  /** UTC milliseconds. */
  readonly since: number;
}

/** All pools, and what is not known of them. */
export interface PoolList {
  readonly items: readonly PoolItem[];
  readonly paused: readonly PausedGuest[];
  /** The hosts that did not tell, with the reasons. */
  readonly missing: readonly { readonly name: string; readonly reason: string }[];
}

/** Reads the answer of StorageList. LUNs are listed behind the pools. */
export function readPoolList(list: Fields): PoolList {
  const ifTold = (name: string) => list.raw(name) === undefined ? [] : list.list(name);
  return {
    items: [...list.list("items"), ...ifTold("lvm"), ...ifTold("luns")].map(readPool),
    paused: list.list("paused").map((guest) => ({
      vm: guest.text("vm"),
      why: guest.text("why"),
      since: guest.number("since"),
    })),
    missing: list.list("missing").map((host) => ({ name: host.text("name"), reason: host.text("reason") })),
  };
}

function readPool(pool: Fields): PoolItem {
  return {
    uuid: pool.text("uuid"),
    name: pool.text("path"),
    kind: pool.text("kind"),
    type: pool.text("type"),
    source: pool.text("source"),
    capacity: pool.numberOr("capacity", undefined),
    free: pool.numberOr("free", undefined),
    health: pool.text("health"),
    latency: pool.number("latency"),
    ts: pool.number("ts"),
    lease: pool.numberOr("lease", undefined),
    guard: pool.textOr("guard", undefined),
    fence: pool.raw("fence") === true,
    assigned: pool.textOr("assigned", undefined),
    wipe: pool.raw("wipe") === undefined
      ? undefined
      : { state: pool.object("wipe").text("state"), host: pool.object("wipe").text("host") },
    volumes: pool.raw("volumes") === undefined ? undefined : pool.list("volumes").map((volume) => ({
      name: volume.text("name"),
      size: volume.number("size"),
      vm: volume.textOr("vm", undefined),
    })),
    hosts: pool.list("hosts").map((look) => ({
      host: look.text("host"),
      health: look.text("health"),
      reason: look.text("reason"),
      flaws: look.texts("flaws"),
      warnings: readWarnings(look),
      source: look.text("source"),
      latency: look.number("latency"),
      ts: look.number("ts"),
    })),
    vms: pool.texts("vms"),
  };
}

/** Reads the warnings of a host, which earlier versions do not send. */
export function readWarnings(host: Fields): readonly PoolWarning[] {
  return (host.raw("warnings") === undefined ? [] : host.list("warnings"))
    .map((warning) => ({ code: warning.text("code"), message: warning.text("message") }));
}
