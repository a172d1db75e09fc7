// SPDX-License-Identifier: GPL-2.0-or-later
import type { DesiredState } from "./desired_state.ts";

/** What the shared storage keeps of a VM with high availability. Hosts replace it by compare-and-set. */

/** How a VM wants to be restarted. */
export interface HaPolicy {
  /** A VM with a higher priority gets room first, and starts first on its host. */
  readonly priority: number;
  /** A VM starts after all VMs of the cluster with a lower order, if these are being restarted, too. */
  readonly order: number;
  /** How often in a row a guest that crashes is restarted. */
  readonly maxRestarts: number;
  /** After so many hosts in a row have died under the VM, it goes to no further host. */
  readonly maxHostLosses: number;
}

export const DEFAULT_HA_POLICY: HaPolicy = { priority: 0, order: 0, maxRestarts: 3, maxHostLosses: 2 };

/**
 * How far the host of a record has got with a VM that should run.
 * - `claimed`: it will start the VM, and has not begun.
 * - `starting`: it has begun a start, which may have failed.
 * - `running`: it has seen the guest, which may be paused.
 * - `unguarded`: the guest runs without its lease. So a dead lease does not prove that it has ended.
 * - `released`: it has no guest, and leaves the VM to any host.
 * - `failed`: the guest has crashed too often. It stays off until somebody starts it.
 */
export const HA_PHASES = ["claimed", "starting", "running", "unguarded", "released", "failed"] as const;
export type HaPhase = (typeof HA_PHASES)[number];

/** A host from one join of the lockspace to the next. */
export interface Incarnation {
  /** The host's UUID. */
  readonly host: string;
  /** The generation of its lease in the lockspace. */
  readonly hostGeneration: number;
}

/**
 * An administrator's request that an isolated host shuts a guest down, and leaves the VM to other hosts. It
 * only counts while the record says that this {@link Incarnation} runs the VM.
 */
export interface Eviction extends Incarnation {
  /** Who has asked, and when in UTC milliseconds. */
  readonly by: string;
  readonly at: number;
  /** How long the guest has to shut down, before it is powered off. */
  readonly graceMs: number;
  /** The hosts that the asking one could not give a VM. They come last. */
  readonly avoid: readonly string[];
  /** Whether the host has accepted it. From then on, the end of the guest is no wish that it stays off. */
  readonly isBegun: boolean;
}

/** The record of a VM. Its {@link Incarnation} is responsible for the VM. */
export interface HaRecord extends Incarnation {
  readonly policy: HaPolicy;
  readonly desired: DesiredState;
  readonly phase: HaPhase;
  /** Hosts that had the VM before, and may still have a paused guest. Each one removes itself. */
  readonly formerHosts: readonly string[];
  /** The starts that this host has begun since it claimed the VM. */
  readonly attempts: number;
  /** The hosts that could not start the VM in this round. */
  readonly avoid: readonly string[];
  /** How often all hosts that fit have failed to start it. */
  readonly rounds: number;
  /** The crashes since the guest last ran for a while. */
  readonly crashes: number;
  /** The hosts that died under the VM since it last ran for a while, oldest first. One may appear twice. */
  readonly lostHosts: readonly string[];
  readonly eviction?: Eviction | undefined;
}

/** The counters of a VM that has had no trouble. */
export const NO_TROUBLE = { attempts: 0, avoid: [], rounds: 0, crashes: 0, lostHosts: [] } as const;

/** The first record of a VM. */
export function firstRecord(at: Incarnation, desired: DesiredState, policy: HaPolicy): HaRecord {
  const { host, hostGeneration } = at;
  return { host, hostGeneration, policy, desired, phase: "running", formerHosts: [], ...NO_TROUBLE };
}

/** The record after the VM has gone to a host, or its host has joined the lockspace again. */
export function movedTo<R extends HaRecord>(
  record: R,
  { host, hostGeneration }: Incarnation,
  phase: HaPhase,
): R {
  const formerHosts = [...new Set([...record.formerHosts, record.host])].filter((other) => other !== host);
  return { ...record, host, hostGeneration, phase, formerHosts, attempts: 0 };
}
