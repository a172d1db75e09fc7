// SPDX-License-Identifier: GPL-2.0-or-later
import { deadAfterS } from "../../../../model/lease.ts";
import { step } from "../decide/step.ts";
import { Events } from "./events.ts";
import type { HoldRules } from "./hold.ts";
import { Checker, type Violation } from "./invariants.ts";
import { Machines } from "./machines.ts";
import { INSTANT_EVENTS, type Scenario } from "./scenario.ts";
import { type CoreOptions, Virtxd } from "./virtxd.ts";
import { ACTIVE, type Entry, EXECUTING, type SimHost, World } from "./world.ts";

/** A simulation ends at the latest so long after the last event. */
const LIMIT_S = 1_800;

/** What has become of a VM. */
export interface VmOutcome {
  readonly name: string;
  /** Where it runs or is paused at the end. Undefined if it is off. */
  readonly host: string | undefined;
  /** For how long it did not execute, although it should have. Pauses do not count. */
  readonly downS: number;
}

export interface Outcome {
  readonly timeline: readonly Entry[];
  readonly violations: readonly Violation[];
  readonly vms: readonly VmOutcome[];
  readonly endS: number;
  /** Whether an administrator has called a host dead that was not. Then nothing is promised. */
  readonly wasLiedTo: boolean;
}

/**
 * Runs the real decision core and the real placement on each host of a scenario, second by second, until
 * nothing happens any more. The same scenario always has the same outcome.
 * @throws RangeError if the scenario names a host or a VM that it does not have
 */
export function simulate(
  scenario: Scenario,
  core: Partial<CoreOptions & { readonly holdRules: HoldRules }> = {},
): Outcome {
  const world = new World(scenario, core.holdRules);
  const checker = new Checker(world);
  const machines = new Machines(world, checker);
  const options = { step, stepsAlways: false, ...core };
  const daemons = new Map(world.hosts.map((host) => [host, new Virtxd(world, host, checker, options)]));
  const events = new Events(world, machines, daemons);
  const agenda = scenario.events.flatMap((event) => {
    const begin = { atS: event.atS, happen: () => events.begin(event) };
    if (event.forS === undefined || INSTANT_EVENTS.has(event.kind)) return [begin];
    return [begin, { atS: event.atS + event.forS, happen: () => events.end(event) }];
  }).sort((a, b) => a.atS - b.atS);
  const lastS = agenda.at(-1)?.atS ?? 0;
  const quietS = Math.max(deadAfterS(scenario.timing) + 4 * scenario.timing.ioTimeoutS, scenario.bootS) + 5;
  const all = [...daemons];
  const verdicts = new Verdicts(world);
  const downS = world.vms.map(() => 0);
  let isDown = world.vms.map(() => false), counted = -1, changedAtS = 0;

  for (let next = 0;; world.nowS++) {
    const { nowS } = world;
    for (; agenda[next]?.atS === nowS; next++) {
      agenda[next]?.happen();
      checker.disturb();
    }
    // The daemons come before sanlock, so that one that thaws sees what sanlock believed while it was frozen.
    for (let turn = 0; turn < all.length; turn++) {
      const [host, daemon] = all[(turn + nowS) % all.length] ?? [];
      if (host !== undefined && daemon?.tick()) verdicts.tell(host, daemon);
    }
    machines.tick();
    checker.check();
    if (counted !== world.version) {
      [counted, changedAtS] = [world.version, nowS];
      isDown = world.vms.map((vm) => vm.intent === "run" && !vm.hostsWith(ACTIVE).some(({ runs }) => runs));
    }
    for (let at = 0; at < downS.length; at++) if (isDown[at]) downS[at] = (downS[at] ?? 0) + 1;
    for (const host of world.hosts) {
      host.clock += host.has("clock-fast") ? 1.01 : host.has("clock-slow") ? 0.99 : 1;
    }

    if (nowS < Math.max(lastS, changedAtS) + quietS && nowS < lastS + LIMIT_S) continue;
    if (!checker.isWaiting && nowS >= changedAtS + quietS && all.every(([, daemon]) => daemon.isIdle)) break;
    if (nowS < lastS + LIMIT_S) continue;
    // A fault that never ends may be tried again for ever.
    const isTroubled = world.vms.some(({ events }) => events.length > 0) || world.frozenUntilS > nowS ||
      world.hosts.some((host) =>
        host.has("starts-fail") || host.has("storage-slow") || host.has("host-frozen")
      );
    if (!isTroubled) checker.violate("H7", "cluster", `is still busy ${LIMIT_S} s after the last event`);
    break;
  }
  const vms = world.vms.map((vm, at) => {
    const [host] = [...vm.hostsWith(EXECUTING), ...vm.hostsWith(ACTIVE)].filter(({ runs }) => runs);
    return { name: vm.name, host: host?.name, downS: downS[at] ?? 0 };
  });
  const { timeline, nowS: endS, wasLiedTo } = world;
  return { timeline, violations: checker.violations, vms, endS, wasLiedTo };
}

/** Adds to the timeline what hosts think of each other, and why a VM waits. It leaves out repetitions. */
class Verdicts {
  readonly #world: World;
  /** The last verdict of each host on each subject, and the last one that was told of each subject. */
  readonly #last = new Map<string, string>();

  constructor(world: World) {
    this.#world = world;
  }

  tell(host: SimHost, { state }: Virtxd): void {
    if (!host.isMember) return;
    for (const [name, { state: verdict, why }] of state.hosts) {
      if (name === host.name || !this.#isNew(host, name, verdict, "active")) continue;
      const called = verdict === "maintenance" ? "in maintenance" : verdict;
      this.#world.tell("verdict", name, `is ${called} for ${host.name}: ${why}`);
    }
    for (const [name, { state: verdict, why, next }] of state.vms) {
      if (verdict !== "blocked" && (verdict !== "waiting" || next?.at === undefined)) continue;
      if (!this.#isNew(host, name, why, "")) continue;
      this.#world.tell("verdict", name, `${verdict === "blocked" ? "is blocked" : "waits"}: ${why}`);
    }
  }

  #isNew(host: SimHost, subject: string, verdict: string, first: string): boolean {
    const key = `${host.name} ${subject}`;
    if ((this.#last.get(key) ?? first) === verdict) return false;
    const told = this.#last.get(subject) ?? first;
    this.#last.set(key, verdict).set(subject, verdict);
    return told !== verdict;
  }
}
