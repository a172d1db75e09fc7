// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../enums.ts";

/** The state that a VM should be in. Its run state is the one that it is in. */
export type DesiredState = "running" | "stopped";

/** The run states of a VM that is stopped. Only then can it be started, changed or deleted. */
export const OFF: readonly Runstate[] = [Runstate.poweroff, Runstate.crashed];

/**
 * The request that brings a VM into the desired state. Undefined if the VM is in that state already, or if no
 * request would help now, as during a migration.
 * @param runstate as libvirt on the VM's host reports it
 */
export function stepTowards(
  desired: DesiredState,
  runstate: Runstate,
): "start" | "resume" | "stop" | undefined {
  if (runstate === Runstate.migrating) return undefined;
  if (desired === "stopped") return OFF.includes(runstate) ? undefined : "stop";
  if (OFF.includes(runstate)) return "start";
  return runstate === Runstate.paused ? "resume" : undefined;
}
