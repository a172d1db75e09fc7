// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaRecord, Incarnation } from "../../../../model/cluster/ha_record.ts";
import type { HaHostStatus, HaVmStatus, Proof } from "../status.ts";
import type { LeaseHost, LeaseTiming } from "../../../../model/lease.ts";
import type { StartRule } from "../../../../model/definition/start_order.ts";

/** What goes into the decision core, and what comes out. Times are milliseconds on one monotonic clock. */

/** The same on all hosts. */
export interface HaSettings {
  /** How many VMs one host starts at a time. */
  readonly parallelStarts: number;
  /** How much longer each host waits with its claim than the one that is ranked before it. */
  readonly turnMs: number;
  /** How long a host that is back has the first claim to its VMs. */
  readonly homeMs: number;
  /** How long a host that has just joined the lockspace waits for hosts that it has not seen alive. */
  readonly coldStartMs: number;
  /** How long a VM waits for VMs with a lower order. */
  readonly orderMs: number;
  /** After a guest has run for so long, its crashes and lost hosts are forgotten. */
  readonly stableMs: number;
}

export const DEFAULT_HA_SETTINGS: HaSettings = {
  parallelStarts: 3,
  turnMs: 2_000,
  homeMs: 30_000,
  coldStartMs: 120_000,
  orderMs: 120_000,
  stableMs: 120_000,
};

/** A proof that does not come from sanlock. It covers the host's generations up to `hostGeneration`. */
export interface Testimony {
  readonly proof: Extract<Proof, "fence" | "administrator">;
  /** The generation of the host's lease that was known before the device or the person was asked. */
  readonly hostGeneration: number;
}

/** A host of the cluster, this one included. */
export interface HostView {
  readonly uuid: string;
  readonly name: string;
  /** `left` also if it was removed. */
  readonly serf: "alive" | "failed" | "left";
  /**
   * Undefined if sanlock says nothing of it. That is not `left`: right after a join sanlock knows no host.
   */
  readonly lease: Pick<LeaseHost, "state" | "generation"> | undefined;
  /**
   * Why it restarts no VMs: its virtxd or libvirt does not answer, or it is the prototype. Else undefined.
   */
  readonly unable?: string | undefined;
  /**
   * Whether this host has itself read no renewal of it for as long as a lease lasts, while it renewed its
   * own.
   */
  readonly isSilent?: boolean | undefined;
  readonly isInMaintenance: boolean;
  /** Only the host itself knows that. */
  readonly isShuttingDown?: boolean | undefined;
  readonly testimony?: Testimony | undefined;
  /** Whether it has just said that it holds no guests without their leases. Only a quiet host asks. */
  readonly holdsNoGuests?: boolean | undefined;
}

/**
 * What this host's libvirt has of a VM.
 * - `running`: a guest that holds its lease. `unleased`: a guest that executes, and surely holds none.
 * - `paused`: a guest that does not execute, and so holds no lease.
 * - `shutdown`: off, because the guest shut down or somebody destroyed it.
 * - `migrated`: off or undefined, because the guest has gone to another host.
 * - `off`: off for another or an unknown reason, crashed, or not defined.
 * - `unknown`: libvirt does not answer.
 */
export type Guest = "running" | "unleased" | "paused" | "shutdown" | "migrated" | "off" | "unknown";

/** A VM with high availability. */
export interface VmView {
  readonly uuid: string;
  readonly name: string;
  readonly record: HaRecord;
  /** The generation of the record on the storage. */
  readonly generation: number;
  readonly guest: Guest;
  /** Whether an action or another operation is under way for it on this host, or a migration by virsh. */
  readonly isBusy: boolean;
  /**
   * Who holds its lease, unless sanlock knows that holder to be dead or gone. It need not be read while the
   * record says `running` and names a live incarnation, and that agrees with `guest`.
   */
  readonly holder?: Incarnation | undefined;
  /** The target of a migration whose record is on the storage. */
  readonly migratingTo?: string | undefined;
  /** It decides among VMs with the same HA order. */
  readonly startRule?: Pick<StartRule, "order" | "delayMs"> | undefined;
}

/** Ranks hosts for VMs, and counts the room that is promised during one step. */
export interface Placer {
  /**
   * The hosts that fit, best first and in the same order on each host, and the reason of each other one.
   * @param among the UUIDs of the hosts that may be chosen
   */
  rank(vm: string, among: readonly string[]): {
    readonly hosts: readonly string[];
    readonly reasons: ReadonlyMap<string, string>;
  };
  /** Counts the VM as running on that host, and nowhere else. */
  reserve(vm: string, host: string): void;
}

/**
 * What a host knows. The parts must be read in this order: records, holders, guests, hosts, `member`,
 * `quietUntil`. Then whatever is said of a record's host is at least as new as the record.
 */
export interface Observation {
  /** The UUID of this host. */
  readonly self: string;
  /** Undefined unless this host is in the lockspace, and has just read the records. It then does nothing. */
  readonly member: {
    readonly generation: number;
    /** Undefined if it had joined before virtxd started. */
    readonly joinedAt: number | undefined;
  } | undefined;
  readonly hosts: readonly HostView[];
  readonly vms: readonly VmView[];
  /** When the freeze of the cluster ends. Undefined if there is none. */
  readonly frozenUntil?: number | undefined;
  /** Until when this host has promised to take nothing from others. Undefined if that is over. */
  readonly quietUntil?: number | undefined;
  readonly timing: LeaseTiming;
  readonly settings: HaSettings;
  /** Makes a placer that knows the guests that run. It is called at most once, and only if a VM is down. */
  readonly placer: () => Placer;
}

interface OfVm {
  readonly vm: string;
  /** The action is dropped unless this is still the generation of the record. */
  readonly generation: number;
  /** For the log. */
  readonly why: string;
}

/** What a record is replaced for. */
export type Change =
  | "claimed"
  | "released"
  | "adopted"
  | "started"
  | "shut-down"
  | "crashed"
  | "gave-up"
  | "evicting"
  | "withdrawn"
  | "tidied";

/** Nothing reports back: the next observation shows what an action has done. */
export type Action =
  /** Replace the record. A claim of a dead host's VM has its `proof`. */
  | OfVm & {
    readonly kind: "record";
    readonly change: Change;
    readonly record: HaRecord;
    readonly proof?: Proof;
  }
  /**
   * Replace the record. If that succeeds, take the VM over if it is not defined here, and start it under its
   * leases.
   */
  | OfVm & { readonly kind: "start"; readonly record: HaRecord }
  /** Destroy the guest here, unless it holds its lease by now. */
  | OfVm & { readonly kind: "stop" }
  /** Press the power button of the guest here, or power it off. The VM still should run. */
  | OfVm & { readonly kind: "shutdown"; readonly isForced: boolean };

/** What the core remembers between steps. Losing it only makes waits begin again. */
export interface State {
  /** By UUID. */
  readonly hosts: ReadonlyMap<string, HaHostStatus>;
  readonly vms: ReadonlyMap<string, HaVmStatus>;
  /** Since when each condition that is timed has held, by a key of the core's own. */
  readonly timers: ReadonlyMap<string, number>;
  /** Until this time, a step with the same observation decides the same. */
  readonly wakeAt: number;
}

export const INITIAL_STATE: State = { hosts: new Map(), vms: new Map(), timers: new Map(), wakeAt: 0 };
