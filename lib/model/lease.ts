// SPDX-License-Identifier: GPL-2.0-or-later
import { SHARED_ROOT } from "./paths.ts";

/** The name of sanlock's lockspace, which the prototype has chosen (on-disk-format.md). */
export const LOCKSPACE = "__VIRTX__DISKS__";
/** The directory of the lockspace and of the leases, below the shared storage. */
export const LOCK_DIRECTORY = "lock";
/** The highest id of a host in the lockspace. The lowest is 1. */
export const HOST_ID_MAX = 2000;
/** How many leases libvirt can give one guest: SANLK_MAX_RESOURCES. */
export const GUEST_LEASES_MAX = 8;

/** The UDP port on which hosts promise each other to wait during an outage of the storage. */
export const HOLD_PORT = 8443;

/** The custom field by which a VM asks for leases, `yes`, or declines them, `no`. See GuestLeases. */
export const LEASE_FIELD = "virtx.lease";

/** The values of the setting `leases`. */
export const LEASE_MODES = ["auto", "required", "off"] as const;
export type LeaseMode = (typeof LEASE_MODES)[number];

/**
 * What keeps a VM from running twice. `lease`: sanlock does. `records`: only the records on the shared
 * storage and QEMU's locks on files do. `lost`: the same, although it has leases, because its guest runs
 * without them.
 */
export const GUARDS = ["lease", "records", "lost"] as const;
export type Guard = (typeof GUARDS)[number];

/** The file of a lease, below the shared storage. */
export function leaseName(key: string): string {
  return `${LOCK_DIRECTORY}/${key}/${key}`;
}

/** The path of a lease in a definition. */
export function leasePath(key: string): string {
  return `${SHARED_ROOT}/${leaseName(key)}`;
}

/** The default of the setting `lease-io-timeout`. */
export const DEFAULT_IO_TIMEOUT_S = 10;

/** The times of sanlock, in seconds. All hosts of a cluster have the same. */
export interface LeaseTiming {
  /** How long one access to the storage may take: sanlock's io_timeout. */
  readonly ioTimeoutS: number;
  /** How long the watchdog takes to reset a host: sanlock's watchdog_fire_timeout. */
  readonly fireTimeoutS: number;
}

/** The file with the cluster's {@link LeaseTiming} as JSON, in {@link LOCK_DIRECTORY}. */
export const TIMING_FILE = "timing.json";

/** One of the times in the text of {@link TIMING_FILE}. Undefined unless it is from 1 to 999. */
export function timeIn(text: string, name: keyof LeaseTiming): number | undefined {
  const digits = new RegExp(`"${name}"\\s*:\\s*([1-9]\\d{0,2})\\s*[,}]`).exec(text)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** After how many milliseconds a host has missed a renewal. sanlock renews every 2 × io_timeout. */
export function missedAfterMs({ ioTimeoutS }: Pick<HostLease, "ioTimeoutS">): number {
  return 1_000 * (2 * ioTimeoutS + Math.max(ioTimeoutS, 3));
}

/** How many seconds after its last renewal a host counts as failing (sanlock's timeouts.h). */
export function failingAfterS({ ioTimeoutS }: LeaseTiming): number {
  return 8 * ioTimeoutS;
}

/** How many seconds after the last renewal of a host the others can take its leases. */
export function deadAfterS(timing: LeaseTiming): number {
  return failingAfterS(timing) + timing.fireTimeoutS;
}

/**
 * The states of a host in the lockspace. `live`: it renews its leases. `failing`: it has stopped, and its
 * guests may still run. `dead`: it stopped so long ago that sanlock or the watchdog has ended them. `left`:
 * it has left the lockspace. `unknown`: the host that tells has not watched it for long enough.
 */
export const LEASE_HOST_STATES = ["live", "failing", "dead", "left", "unknown"] as const;
export type LeaseHostState = (typeof LEASE_HOST_STATES)[number];

/** A host in the lockspace. */
export interface LeaseHost {
  /** 1 to {@link HOST_ID_MAX}. */
  readonly id: number;
  /** How often it has joined the lockspace. */
  readonly generation: number;
  readonly state: LeaseHostState;
  /** Undefined if no host has stored the id as its own. */
  readonly uuid: string | undefined;
}

/** Whether a host may still use what its leases guard, so that nobody else can take them. */
export function mayHold({ state }: Pick<LeaseHost, "state">): boolean {
  return state !== "dead" && state !== "left";
}

/** A lease on the shared storage. */
export interface Lease {
  readonly key: string;
  /** The VM for which it was made. Undefined if it names none. */
  readonly vm: string | undefined;
  /** The host that has taken it and not released it. If that has joined again since, its state is `left`. */
  readonly holder: LeaseHost | undefined;
  /** Why it cannot be read. Then nothing else is known of it. */
  readonly flaw?: string;
}

/**
 * What proves, before its leases expire, that a host runs no guest. `fence`: its fence device has said that
 * it is off. `administrator`: a person has said so.
 */
export const DEATH_PROOFS = ["fence", "administrator"] as const;
export type DeathProof = (typeof DEATH_PROOFS)[number];

/** A host's own lease in the lockspace, which keeps all others that it holds alive: sanlock's delta lease. */
export interface HostLease {
  readonly id: number;
  /** How often the host has joined the lockspace. */
  readonly generation: number;
  /** The io_timeout with which it has joined. That of a host of the prototype may differ. */
  readonly ioTimeoutS: number;
  /** Changes with each renewal. 0 if the host has left, or if the lease was revoked. */
  readonly stamp: bigint;
  /** Why it was revoked. The next join of the host overwrites that. */
  readonly proof: DeathProof | undefined;
}
