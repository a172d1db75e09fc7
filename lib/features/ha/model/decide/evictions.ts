// SPDX-License-Identifier: GPL-2.0-or-later
import { type Decision, rewrite, type Turn } from "./turn.ts";
import type { VmView } from "./types.ts";

/** A request that its host has not accepted for so long is withdrawn. It must not strike a week later. */
const ACCEPT_MS = 60_000;
/** A VM that was given up counts as so many failed rounds. So the hosts to avoid wait 32 s with a claim. */
const ROUNDS = 3;

/**
 * Carries out an administrator's request that an isolated host gives a VM up. Its host accepts it, ends the
 * guest, and releases the VM. Other hosts claim that as they claim any released VM.
 * @returns undefined if the usual rules decide
 */
export function judgeEviction(turn: Turn, vm: VmView): Decision | undefined {
  const { me, hosts, timers, observation: { frozenUntil = -Infinity } } = turn;
  const { uuid, generation, record, guest, holder } = vm, { eviction } = record;
  if (eviction === undefined) return undefined;
  // The timers come first, because they must go on while the VM is busy.
  const since = timers.since(`eviction ${uuid} ${eviction.at} ${eviction.isBegun}`);
  const button = `button ${uuid} ${eviction.at}`, wasPressed = timers.held(button);
  if (wasPressed) timers.since(button);
  if (vm.isBusy) return undefined;

  const host = `host ${hosts.name(eviction.host)}`, without = { ...record, eviction: undefined };
  const isCurrent = eviction.host === record.host && eviction.hostGeneration === record.hostGeneration &&
    record.phase === "running" && record.desired === "running";
  if (!isCurrent || (!eviction.isBegun && !timers.isBefore(since + ACCEPT_MS))) {
    const why = isCurrent ? `${host} has not accepted its eviction` : "its eviction is outdated";
    return rewrite(vm, "withdrawn", without, { state: isCurrent ? "running" : "uncertain", why });
  }
  const isHere = record.host === me.host && record.hostGeneration === me.hostGeneration;
  const isMoving = guest === "migrated" || vm.migratingTo !== undefined || (holder ?? me).host !== me.host;
  if (!isHere || isMoving || guest === "unknown" || guest === "unleased") return undefined;

  const hasGuest = guest === "running" || guest === "paused";
  const why = `${eviction.by || "an administrator"} has evicted it from ${host}`;
  if (!eviction.isBegun) {
    if (!hasGuest || timers.isBefore(frozenUntil)) return undefined;
    const begun = { ...record, eviction: { ...eviction, isBegun: true } };
    return rewrite(vm, "evicting", begun, { state: "running", why });
  }
  if (!hasGuest) {
    const released = { ...without, phase: "released", avoid: eviction.avoid, rounds: ROUNDS } as const;
    return rewrite(vm, "released", released, { state: "waiting", why });
  }
  const at = since + eviction.graceMs, isForced = !timers.isBefore(at);
  const decision = { state: "running", why, next: { what: "its guest is powered off", at } } as const;
  if (!isForced && (wasPressed || guest === "paused")) return decision;
  timers.since(button);
  return { ...decision, action: { kind: "shutdown", vm: uuid, generation, isForced, why } };
}
