// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaHostStatus, HaVmStatus } from "../status.ts";
import { compareIds } from "../../../../placement/ranking.ts";
import { claim } from "./claims.ts";
import { judgeEviction } from "./evictions.ts";
import { Hosts } from "./hosts.ts";
import { Timers } from "./timers.ts";
import { type Decision, type Orphan, type Turn, waitForThaw, waitUntil } from "./turn.ts";
import type { Action, Observation, State, VmView } from "./types.ts";
import { judgeVm } from "./vms.ts";
import { findPredecessors, isComing, type Predecessor, waitForPredecessors } from "./start_order.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

const BLIND: Decision = { state: "uncertain", why: "the queried host is not in the lockspace" };

/**
 * The decision core of high availability. Each host calls it about once a second, and after an action has
 * ended. It does no I/O, changes none of its arguments, and throws nothing. See ha-proof.md.
 *
 * @returns at most one action for each VM. Those that stop outdated guests come first.
 */
export function step(
  before: State,
  observation: Observation,
  now: number,
): { readonly state: State; readonly actions: readonly Action[] } {
  const { self, member } = observation;
  const timers = new Timers(before.timers, now);
  const hosts = new Hosts(observation, timers);
  const decisions = member &&
    decide({ observation, hosts, timers, me: { host: self, hostGeneration: member.generation } });

  const hostStates = new Map<string, HaHostStatus>();
  for (const { uuid } of observation.hosts) {
    const verdict = hosts.verdict(uuid), old = before.hosts.get(uuid);
    hostStates.set(uuid, { since: old?.state === verdict.state ? old.since : now, ...verdict });
  }
  const vmStates = new Map<string, HaVmStatus>();
  const stops: Action[] = [], others: Action[] = [];
  for (const vm of observation.vms) {
    const { state, why, next, action } = decisions?.get(vm) ?? BLIND, old = before.vms.get(vm.uuid);
    vmStates.set(vm.uuid, { state, why, since: old?.state === state ? old.since : now, ...next && { next } });
    if (action !== undefined) (action.kind === "stop" ? stops : others).push(action);
  }
  const state = { hosts: hostStates, vms: vmStates, timers: timers.kept, wakeAt: timers.wakeAt };
  return { state, actions: [...stops, ...others] };
}

function decide(turn: Turn): Map<VmView, Decision> {
  const decisions = new Map<VmView, Decision>();
  const orphans: (readonly [VmView, Orphan])[] = [], due: VmView[] = [];
  for (const vm of turn.observation.vms) {
    const judged = judgeEviction(turn, vm) ?? judgeVm(turn, vm);
    if (judged.state === "orphan") orphans.push([vm, judged]);
    else if (judged.state === "due") due.push(vm);
    else decisions.set(vm, judged);
  }
  if (orphans.length > 0) {
    const placer = turn.observation.placer();
    // The other hosts may not have told yet of the VMs that they have claimed or just started.
    for (const [{ uuid, record }, { state }] of decisions) {
      const isNew = state === "starting" || (state === "running" && record.lostHosts.length > 0);
      if (isNew) placer.reserve(uuid, record.host);
    }
    for (const { uuid } of due) placer.reserve(uuid, turn.me.host);
    orphans.sort(([a], [b]) => byPriority(a, b));
    for (const [vm, orphan] of orphans) decisions.set(vm, claim(turn, placer, vm, orphan));
  }
  const predecessors = findPredecessors(turn, decisions);
  if (due.length > 0) start(turn, due, decisions, predecessors);
  return decisions;
}

/** Sorts VMs in the order in which they get room. */
export function byPriority(a: VmView, b: VmView): number {
  return b.record.policy.priority - a.record.policy.priority || compareIds(a.uuid, b.uuid);
}

/** Adds the decisions for the VMs that this host has claimed. */
function start(
  turn: Turn,
  due: VmView[],
  decisions: Map<VmView, Decision>,
  predecessors: readonly Predecessor[],
): void {
  const { me, timers, observation: { vms, settings } } = turn;
  const underWay = vms.filter(({ isBusy, record }) =>
    isBusy && record.host === me.host && (record.phase === "claimed" || record.phase === "starting")
  );
  let free = settings.parallelStarts - underWay.length;
  let first: VmView | undefined;
  for (const vm of vms) {
    if (isComing(decisions.get(vm)) && vm.record.policy.order < (first?.record.policy.order ?? Infinity)) {
      first = vm;
    }
  }
  for (const vm of due.sort(byPriority)) {
    const { uuid, generation, record } = vm;
    let wait = waitForThaw(turn);
    if (wait === undefined && record.phase === "claimed") {
      // A lower HA order is not late while it waits for a start delay.
      const delayEnd = predecessors.find((earlier) =>
        earlier.readyAt !== undefined && earlier.vm.record.policy.order < record.policy.order
      )?.readyAt;
      const at = (delayEnd ?? timers.since(`order ${uuid}`)) + settings.orderMs;
      if (first !== undefined && first.record.policy.order < record.policy.order) {
        wait = waitUntil(turn, at, `VM ${quoteIfNeeded(first.name)} starts before it`, "it starts anyway");
      }
      wait ??= waitForPredecessors(turn, vm, predecessors);
    }
    if (wait !== undefined || free-- <= 0) {
      decisions.set(vm, wait ?? { state: "waiting", why: "its host starts other VMs first" });
      continue;
    }
    const why = `host ${turn.hosts.name(me.host)} has claimed it`;
    const starting = { ...record, phase: "starting", attempts: record.attempts + 1 } as const;
    const action = { kind: "start", vm: uuid, generation, record: starting, why } as const;
    decisions.set(vm, { state: "starting", why, action });
  }
}
