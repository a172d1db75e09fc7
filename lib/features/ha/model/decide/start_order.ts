// SPDX-License-Identifier: GPL-2.0-or-later
import { type Decision, type Turn, waitUntil } from "./turn.ts";
import type { VmView } from "./types.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

/** A VM for which those with the same HA order and a later start order wait. */
export interface Predecessor {
  readonly vm: VmView;
  /** When its start delay ends. Undefined until it runs. */
  readonly readyAt?: number;
}

/** Whether a VM is down, or may be, and is expected to run soon. One without a decision is about to start. */
export function isComing(decision: Decision | undefined): boolean {
  return decision === undefined || ["waiting", "starting", "uncertain"].includes(decision.state);
}

/** Each step has to call this, because a delay counts from the step that first sees the VM run again. */
export function findPredecessors(
  { observation, timers }: Turn,
  decisions: ReadonlyMap<VmView, Decision>,
): readonly Predecessor[] {
  const found: Predecessor[] = [];
  for (const vm of observation.vms) {
    const { uuid, startRule } = vm;
    if (startRule === undefined || startRule.order === Infinity) continue;
    const decision = decisions.get(vm);
    if (isComing(decision)) {
      if (hasFailed(vm, decision)) continue;
      timers.since(`coming ${uuid}`);
      found.push({ vm });
    } else if (
      decision?.state === "running" && (timers.held(`coming ${uuid}`) || timers.held(`up ${uuid}`))
    ) {
      const readyAt = timers.since(`up ${uuid}`) + startRule.delayMs;
      if (timers.isBefore(readyAt)) found.push({ vm, readyAt });
      else timers.kept.delete(`up ${uuid}`);
    }
  }
  return found;
}

/** The decision to wait for an earlier VM, or undefined if this one may start. */
export function waitForPredecessors(
  turn: Turn,
  { uuid, record, startRule }: VmView,
  predecessors: readonly Predecessor[],
): Decision | undefined {
  const earlier = predecessors.filter(({ vm }) =>
    vm.record.policy.order === record.policy.order &&
    (vm.startRule?.order ?? Infinity) < (startRule?.order ?? Infinity)
  );
  const first = earlier.find(({ readyAt }) => readyAt !== undefined) ?? earlier[0];
  if (first === undefined) return undefined;
  const { vm: { name }, readyAt } = first;
  if (readyAt !== undefined) {
    return waitUntil(turn, readyAt, `VM ${quoteIfNeeded(name)} is booting`, "its start delay ends");
  }
  // This timer starts again after each delay, so a long chain keeps its order.
  const at = turn.timers.since(`start order ${uuid}`) + turn.observation.settings.orderMs;
  return waitUntil(turn, at, `VM ${quoteIfNeeded(name)} starts before it`, "it starts anyway");
}

/** Its own host knows of a failed start at once, and the others by the second attempt. */
function hasFailed({ record }: VmView, decision: Decision | undefined): boolean {
  const { phase, attempts, avoid, crashes } = record;
  const isRetried = phase === "starting" && attempts > (decision?.state === "starting" ? 1 : 0);
  return isRetried || avoid.length > 0 || crashes > 0;
}
