// SPDX-License-Identifier: GPL-2.0-or-later
/** What a host is doing for the cluster. The API computes it, so that all clients show and count the same. */
import { HostState } from "../enums.ts";
import { type Drain, type HostActivity, isOutcome } from "./drain.ts";
import type { ServiceState } from "./host_counts.ts";
import type { HostSettings } from "./host_settings.ts";

/** How far a host in maintenance has been emptied. */
export const EVACUATION_STATES = ["draining", "occupied", "busy", "empty", "rebooting", "unknown"] as const;

export interface Evacuation {
  readonly state: (typeof EVACUATION_STATES)[number];
  /** The VMs that the drain has finished with, and all of its VMs. */
  readonly done?: number | undefined;
  readonly total?: number | undefined;
  /** Undefined if they are not known, which does not mean none. */
  readonly guests?: number | undefined;
  readonly operations?: number | undefined;
}

export interface HostStatus {
  readonly state: ServiceState;
  readonly summary: string;
  /** True only if the host itself has just confirmed it. */
  readonly safetoreboot: boolean;
  readonly evacuation?: Evacuation | undefined;
}

/** What a host answers about its drain, or why there is no answer. */
export type DrainAnswer =
  | string
  | Pick<Drain, "phase" | "vms"> & {
    readonly guests: readonly string[];
    readonly activity?: HostActivity | undefined;
  };

interface KnownHost {
  readonly cstate: HostState;
  readonly conditions?: readonly { readonly reason: string }[] | undefined;
}

/** The status of a host that is not in maintenance. */
export function serviceStatus({ cstate, conditions = [] }: KnownHost, { cordon }: HostSettings): HostStatus {
  const status = (state: ServiceState, summary: string): HostStatus => ({
    state,
    summary,
    safetoreboot: false,
  });
  if (cstate === HostState.left) return status("left", "shut down, or has left the cluster");
  if (cstate !== HostState.active) return status("failed", "unreachable");
  if (conditions[0]) return status("degraded", conditions[0].reason);
  return cordon ? status("cordoned", "closed to new VMs") : status("active", "takes new VMs");
}

/** The status of a host in maintenance. */
export function maintenanceStatus(answer: DrainAnswer): HostStatus {
  const status = (evacuation: Evacuation, summary: string): HostStatus => ({
    state: "maintenance",
    summary,
    safetoreboot: evacuation.state === "empty",
    evacuation,
  });
  const unknown = (reason: string): HostStatus =>
    status({ state: "unknown" }, `unknown whether it is empty: ${reason}`);
  if (typeof answer === "string") return unknown(answer);

  const { phase, activity } = answer;
  const progress = drainProgress(answer);
  if (phase === "draining") {
    return status({ state: "draining", ...progress }, `draining, ${progress.done} of ${progress.total}`);
  }
  if (phase === "rebooting") return status({ state: "rebooting", ...progress }, "rebooting");
  if (phase !== "drained") return unknown("its drain is just starting or ending");
  if (activity?.unknown !== undefined) return unknown(activity.unknown);

  const guests = activity?.guests ?? answer.guests.length;
  const counts = { ...progress, guests, operations: activity?.operations };
  if (guests > 0) return status({ state: "occupied", ...counts }, `${guestsText(guests)} here`);
  if (activity === undefined) {
    return unknown("it lists no guests, but has not reported copies in progress");
  }
  if (activity.operations > 0) {
    return status({ state: "busy", ...counts }, `no guests, but ${operationsText(activity.operations)} here`);
  }
  return status({ state: "empty", ...counts }, "empty: safe to reboot");
}

/** Why a host must not reboot now, as the end of "because …". */
export function rebootObstacle({ guests, operations, unknown }: HostActivity): string | undefined {
  if (unknown !== undefined) return `its guests cannot be counted: ${unknown}`;
  if (guests > 0) return `${guestsText(guests)} there`;
  return operations > 0 ? `${operationsText(operations)} there` : undefined;
}

/** A VM that had to stay is not done: a drain that moves nothing remains at 0. */
export function drainProgress(
  { vms }: Pick<Drain, "vms">,
): { readonly done: number; readonly total: number } {
  const done = vms.filter(({ state }) => isOutcome(state) && state !== "stayed");
  return { done: done.length, total: vms.length };
}

/** "9 VMs still run". */
export function guestsText(count: number): string {
  return count === 1 ? "1 VM still runs" : `${count} VMs still run`;
}

function operationsText(count: number): string {
  return count === 1 ? "1 operation still runs" : `${count} operations still run`;
}
