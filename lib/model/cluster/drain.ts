// SPDX-License-Identifier: GPL-2.0-or-later
import type { DrainVm } from "../api.gen.ts";
import { isAway, VirtxError } from "../error.ts";

/** The drain of a host, named as in JSON. Times are UTC milliseconds. */

/** `repair` moves all VMs. `upgrade` leaves those that are off, because the host is back soon. */
export const DRAIN_PURPOSES = ["repair", "upgrade"] as const;

/** How a host is drained. */
export interface DrainOptions {
  readonly purpose: (typeof DRAIN_PURPOSES)[number];
  /** After so many seconds nothing more is begun, and migrations are given up or switch to post-copy. */
  readonly deadline: number;
  /** How many migrations may run at a time: in all, and to one host. */
  readonly parallel: number;
  readonly pertarget: number;
  /** MiB/s for each migration, or 0 for no limit. */
  readonly bandwidth: number;
  /** Parallel connections for each migration that cannot switch to post-copy. */
  readonly connections?: number | undefined;
  /** Whether all VMs have the policy of that name, see DrainPolicy. */
  readonly postcopy: boolean;
  readonly shutdown: boolean;
  /** Whether a guest that may be shut down is powered off if it does not obey. */
  readonly force: boolean;
  /** Whether hosts that lack the memory are used too. */
  readonly ignore_memory?: boolean | undefined;
  /** Whether VMs take their local disks along. */
  readonly copy_disks?: boolean | undefined;
  /** Whether the host reboots if no guest is left, and resumes by itself afterwards. */
  readonly reboot: boolean;
}

export const DEFAULT_DRAIN: DrainOptions = {
  purpose: "repair",
  deadline: 1_800,
  parallel: 2,
  pertarget: 1,
  bandwidth: 0,
  postcopy: false,
  shutdown: false,
  force: false,
  reboot: false,
};

/** The steps of a VM in their order. Those after `migrating` are for VMs that cannot migrate live. */
const DRAIN_STEPS = ["waiting", "migrating", "stopping", "relocating", "starting", "returning"] as const;

/**
 * - `moved`: it is on another host, in the state in which it was.
 * - `restarted`: it was shut down, and runs on another host.
 * - `stopped`: it was shut down, and is off until the host is resumed.
 * - `off`: it was off, and has stayed.
 * - `stayed`: its guest is still on the host.
 * - `gone`: somebody has deleted it.
 * - `back`, `away`: the resume has restored it, or has not.
 */
const DRAIN_OUTCOMES = ["moved", "restarted", "stopped", "off", "stayed", "gone", "back", "away"] as const;

export const DRAIN_STATES = [...DRAIN_STEPS, ...DRAIN_OUTCOMES] as const;
export type DrainState = (typeof DRAIN_STATES)[number];

/** Whether nothing more happens to a VM in this state. */
export function isOutcome(state: string): boolean {
  return !DRAIN_STEPS.some((step) => step === state);
}

/** A VM in a drain. */
export type DrainedVm = DrainVm;

export const DRAIN_PHASES = ["draining", "drained", "rebooting", "resuming", "resumed"] as const;

/** The last drain of a host, and its resume. */
export interface Drain {
  readonly phase: (typeof DRAIN_PHASES)[number];
  readonly options: DrainOptions;
  /** Who has asked for the present phase. */
  readonly by: string;
  /** When the draining or the resuming began, and when it ended, or 0. */
  readonly started: number;
  readonly ended: number;
  /** Whether the resume brings back the VMs that have moved. */
  readonly bringback: boolean;
  /** What went wrong for the whole host, or empty. */
  readonly problem: string;
  readonly vms: readonly DrainedVm[];
}

/** How long a host may be silent while it is followed. A server can take many minutes to boot. */
export const SILENT_MS = 20 * 60_000;

/** Whether a reboot can explain this failure. A host that has just started may not know the others yet. */
export function isSilence(error: unknown): boolean {
  return isAway(error) || (error instanceof VirtxError && error.code === "no_such_host");
}

/** The VMs that a drain of this host has shut down, and that nothing is going to start again. */
export function leftOff({ phase, vms }: Pick<Drain, "phase" | "vms">, host: string): readonly DrainedVm[] {
  return vms.filter((vm) =>
    vm.interrupted && (phase === "resumed" || (vm.state === "stopped" && vm.host !== host))
  );
}

/** What a reboot of a host would interrupt. */
export interface HostActivity {
  /** How many guests its libvirt has now, including paused ones and those of other tools. */
  readonly guests: number;
  /** How many operations it is running, such as copies of disks and backups. */
  readonly operations: number;
  /** Why the guests could not be counted. */
  readonly unknown?: string | undefined;
}

/** A drain, with the names of the guests that are on its host now. */
export interface DrainReport extends Drain {
  readonly guests: readonly string[];
}

/** A drain that has just begun, before its VMs are listed. */
export function newDrain(options: DrainOptions, by: string, started: number): Drain {
  return { phase: "draining", options, by, started, ended: 0, bringback: true, problem: "", vms: [] };
}
