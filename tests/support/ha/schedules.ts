// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_HA_SETTINGS } from "../../../lib/features/ha/model/decide/types.ts";
import type { Invariant } from "../../../lib/features/ha/model/simulate/invariants.ts";
import {
  type EventKind,
  HOST_EVENTS,
  INSTANT_EVENTS,
  type Scenario,
  type ScenarioEvent,
  VM_EVENTS,
} from "../../../lib/features/ha/model/simulate/scenario.ts";
import { type Outcome, simulate } from "../../../lib/features/ha/model/simulate/simulate.ts";
import { DEFAULT_HA_POLICY } from "../../../lib/model/cluster/ha_record.ts";
import { deadAfterS } from "../../../lib/model/lease.ts";
import { NO_RULES } from "../../../lib/model/placement_rules.ts";
import { seededRandom } from "../virtual_time.ts";

const TIMINGS = [[2, 10], [2, 10], [2, 30], [3, 30], [2, 60], [10, 60]] as const;
/** These only matter during an outage of all hosts. */
const OF_HOLDS: readonly string[] = ["hold-hung", "hold-killed", "promises-late", "guests-stuck"];
/** Those that cost hosts their guests come more often. */
const KINDS = [
  ...Object.keys(HOST_EVENTS).filter((kind) => !OF_HOLDS.includes(kind)),
  ...Object.keys(VM_EVENTS),
  "ha-freeze",
  ...Array(5).fill("power-cut"),
  ...Array(3).fill("storage-cut"),
  "host-suspended",
  "network-cut",
  "vm-pause",
] as EventKind[];
/** These may last for ever. */
const LASTING: readonly EventKind[] = [
  "power-cut",
  "shutdown",
  "network-cut",
  "storage-cut",
  "maintenance",
  "virtxd-hung",
  "libvirtd-killed",
];

/** A random scenario of 2 to 4 hosts, up to 5 VMs, and 1 to 7 events that often overlap, with evictions. */
export function randomScenario(seed: number): Scenario {
  const random = seededRandom(seed);
  const between = (min: number, max: number) => min + Math.floor(random() * (max - min + 1));
  const oneOf = <T>(all: readonly T[]) => all[between(0, all.length - 1)] as T;
  const [ioTimeoutS, fireTimeoutS] = oneOf(TIMINGS);
  const timing = { ioTimeoutS, fireTimeoutS }, deadS = deadAfterS(timing);
  const hosts = Array.from({ length: between(2, 4) }, (_, at) => {
    return { name: `virt${at + 1}`, memoryMiB: oneOf([5_120, 16_384]), isOld: at > 0 && random() < 0.05 };
  });
  const names = hosts.map(({ name }) => name);
  const vms = Array.from({ length: between(1, 5) }, (_, at) => {
    const host = oneOf(hosts);
    return {
      name: `vm${at + 1}`,
      host: host.name,
      memoryMiB: oneOf([1_024, 1_024, 3_072]),
      policy: { ...DEFAULT_HA_POLICY, priority: between(0, 2), order: Number(random() < 0.15) },
      rules: random() < 0.15 ? { ...NO_RULES, antiAffinity: ["apart"] } : NO_RULES,
      isLeased: host.isOld || random() > 0.04,
    };
  });
  // Faults come at the moments at which something else is just being decided.
  const span = () =>
    Math.max(1, oneOf([between(1, 8), 8 * ioTimeoutS, deadS, between(1, 2 * deadS)]) + between(-4, 8));
  let atS = 5;
  const events = Array.from({ length: between(1, 7) }, (): ScenarioEvent => {
    const kind = oneOf(KINDS);
    atS += random() < 0.3 ? between(0, 3) : span();
    const isForEver = INSTANT_EVENTS.has(kind) || (LASTING.includes(kind) && random() < 0.3);
    const forS = isForEver ? undefined : span();
    if (kind === "ha-freeze") return { kind, atS, forS, hosts: [] };
    if (kind in VM_EVENTS) {
      const hasHost = kind.endsWith("migrate") || (kind === "virsh-start" && random() < 0.5);
      return { kind, atS, forS, vm: oneOf(vms).name, hosts: hasHost ? [oneOf(names)] : [] };
    }
    const some = random() < 0.75 ? [oneOf(names)] : random() < 0.5 ? names : names.slice(0, 2);
    const byS = kind === "storage-slow"
      ? between(1, 30)
      : kind === "clock-jump"
      ? between(-60, 600)
      : undefined;
    return { kind, atS, forS, hosts: some, byS };
  });
  // An eviction needs an isolated host, which chance alone would rarely give it.
  for (const { kind, atS, hosts } of [...events]) {
    const isIsolating = kind === "network-cut" || kind === "network-one-way" || kind === "serf-killed";
    if (isIsolating && random() < 0.5) events.push({ kind: "evict", atS: atS + between(6, 14), hosts });
  }
  const settings = { ...DEFAULT_HA_SETTINGS, parallelStarts: between(1, 3) };
  const bootS = oneOf([5, 30, 90]);
  return { timing, settings, hasWatchdog: true, hasFenceDevices: random() < 0.2, bootS, hosts, vms, events };
}

/** A random scenario inside an outage of all hosts, which get the storage back at different times. */
export function randomOutage(seed: number): Scenario {
  const scenario = randomScenario(seed);
  const random = seededRandom(seed + 1e6);
  const between = (min: number, max: number) => min + Math.floor(random() * (max - min + 1));
  const hosts = scenario.hosts.map((host) => ({ ...host, isOld: host.isOld && random() < 0.5 }));
  const deadS = deadAfterS(scenario.timing);
  const lengthS = between(6 * scenario.timing.ioTimeoutS, 3 * deadS);
  const cuts = hosts.map(({ name }): ScenarioEvent => {
    const forS = random() < 0.1 ? undefined : lengthS + (random() < 0.5 ? 0 : between(0, 2 * deadS));
    return { kind: "storage-cut", atS: between(5, 8), forS, hosts: [name] };
  });
  const faults = OF_HOLDS.filter(() => random() < 0.25).map((kind) => ({
    kind: kind as EventKind,
    atS: between(5, lengthS + deadS),
    forS: kind === "hold-killed" ? undefined : between(1, 3 * deadS),
    byS: kind === "promises-late" ? between(1, deadS) : undefined,
    hosts: [`virt${between(1, hosts.length)}`],
  }));
  const others = scenario.events.slice(0, between(0, 3))
    .map((event) => ({ ...event, atS: between(5, lengthS + deadS) }));
  return { ...scenario, hosts, events: [...cuts, ...faults, ...others] };
}

/** The first invariant that an outcome breaks, although it was promised. */
export function brokenIn({ violations, wasLiedTo }: Outcome): Invariant | undefined {
  return wasLiedTo ? undefined : violations[0]?.invariant;
}

/** A scenario that breaks the same invariant, and from which nothing more can be taken away. */
export function shrink(scenario: Scenario, run: (scenario: Scenario) => Outcome = simulate): Scenario {
  const invariant = brokenIn(run(scenario));
  for (;;) {
    const smaller = simplerThan(scenario).find((candidate) => brokenIn(run(candidate)) === invariant);
    if (smaller === undefined) return scenario;
    scenario = smaller;
  }
}

function* simplerThan(scenario: Scenario): Generator<Scenario> {
  const { hosts, vms, events } = scenario;
  for (const event of events) yield { ...scenario, events: events.filter((other) => other !== event) };
  for (const vm of vms) {
    if (events.every((event) => event.vm !== vm.name)) {
      yield {
        ...scenario,
        vms: vms.filter((other) => other !== vm),
      };
    }
  }
  for (const host of hosts) {
    const isUsed = vms.some((vm) => vm.host === host.name) ||
      events.some(({ hosts }) => hosts.includes(host.name));
    if (!isUsed) yield { ...scenario, hosts: hosts.filter((other) => other !== host) };
  }
  if (scenario.hasFenceDevices) yield { ...scenario, hasFenceDevices: false };
  for (const [at, event] of events.entries()) {
    const changed = (part: Partial<ScenarioEvent>) => ({
      ...scenario,
      events: events.with(at, { ...event, ...part }),
    });
    if (event.hosts.length > 1) {
      for (const host of event.hosts) yield changed({ hosts: event.hosts.filter((other) => other !== host) });
    }
    if (event.forS !== undefined && event.forS > 1) yield changed({ forS: Math.floor(event.forS / 2) });
    if (event.atS > 10) yield changed({ atS: Math.floor(event.atS / 2) });
  }
}
