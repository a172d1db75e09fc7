// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readScenario } from "../../../../../../lib/features/ha/cli/simulation/read_scenario.ts";
import { timelineText } from "../../../../../../lib/features/ha/cli/simulation/timeline.ts";
import { BmcTrigger } from "../../../../../../lib/features/ha/model/bmc_trigger.ts";
import { failoverTime } from "../../../../../../lib/features/ha/model/failover_time.ts";
import type {
  EventKind,
  Scenario,
  ScenarioEvent,
} from "../../../../../../lib/features/ha/model/simulate/scenario.ts";
import { type Outcome, simulate } from "../../../../../../lib/features/ha/model/simulate/simulate.ts";
import { brokenIn, randomScenario } from "../../../../../support/ha/schedules.ts";
import { seededRandom } from "../../../../../support/virtual_time.ts";

const ROUNDS = Deno.env.has("VIRTX_TEST_LONG") ? 10_000 : 150;
const PAIR = readScenario(
  `{io_timeout: 10, watchdog_fire_timeout: 60, fence_devices: true, boot: 3m, hosts: [a, b],
    vms: [{name: db, host: a}, {name: web, host: b}], events: [{at: 1, what: network-cut, host: a}]}`,
  "pair",
);
/** Every second of sanlock's cycle of renewals. */
const MOMENTS = Array.from({ length: 20 }, (_, second) => 70 + second);

/** Makes faults from a source of whole numbers below a limit. */
type Faults = (below: (limit: number) => number) => readonly ScenarioEvent[];

function event(kind: EventKind, host: string, atS: number, forS?: number): ScenarioEvent {
  return { kind, hosts: [host], atS, forS };
}

function powerCuts({ timeline }: Outcome): readonly number[] {
  return timeline.filter(({ text }) => text.startsWith("is powered off")).map(({ atS }) => atS);
}

function* outcomes(faults: Faults): Generator<Outcome> {
  for (let seed = 1; seed <= ROUNDS; seed++) {
    const random = seededRandom(seed);
    yield simulate({ ...PAIR, events: faults((limit) => Math.floor(random() * limit)) });
  }
}

function firstPowerCut(faults: Faults): string | undefined {
  const outcome = outcomes(faults).find((outcome) => powerCuts(outcome).length > 0);
  return outcome && timelineText(outcome);
}

/** Breaks a rule of the trigger until disposed. */
function mutant<Name extends keyof BmcTrigger>(name: Name, method: BmcTrigger[Name]): Disposable {
  const original = BmcTrigger.prototype[name];
  BmcTrigger.prototype[name] = method;
  return { [Symbol.dispose]: () => BmcTrigger.prototype[name] = original };
}

function longestFailoverS(scenario: Scenario, kind: EventKind): number {
  return Math.max(...MOMENTS.map((atS) => {
    const { violations, vms: [db] } = simulate({ ...scenario, events: [event(kind, "a", atS)] });
    assert.deepEqual([violations, db?.host], [[], "b"]);
    return db?.downS ?? Infinity;
  }));
}

Deno.test("with default timeouts and a BMC, a dead or hung host's VM runs again within 30 s", () => {
  for (const kind of ["power-cut", "host-frozen", "host-suspended"] as const) {
    const seconds = longestFailoverS(PAIR, kind);
    assert.ok(seconds <= 30, `${kind}: ${seconds} s`);
  }
});

Deno.test("the predicted failover time is near the simulated one, also for a host without heartbeats", () => {
  const hosts = PAIR.hosts.map((host) => ({ ...host, isOld: host.name === "a" }));
  const cases = [
    ["bmc", PAIR],
    ["late_bmc", { ...PAIR, hosts }],
    ["lease", {
      ...PAIR,
      hasFenceDevices: false,
    }],
  ] as const;
  for (const [method, scenario] of cases) {
    const { seconds } = failoverTime(method, { timing: PAIR.timing, hosts: 2, nfsLeaseS: 0 });
    const simulated = longestFailoverS(scenario, "host-frozen");
    assert.ok(
      simulated <= seconds && simulated > 0.85 * seconds,
      `${method}: ${simulated} s, not ${seconds}`,
    );
  }
});

Deno.test("a partition powers nobody off, even while virtxd is stopped, hung or restarting", () => {
  const faults: Faults = (below) => [
    event(below(2) ? "network-cut" : "network-one-way", "a", below(60), 200),
    event("virtxd-killed", "a", below(100), 1 + below(60)),
    event("virtxd-hung", below(2) ? "a" : "b", below(200), 1 + below(100)),
    event("serf-killed", "a", below(200), 1 + below(60)),
  ];
  assert.equal(firstPowerCut(faults), undefined);
  const { dueForMs } = BmcTrigger.prototype;
  using _ignoresSanlock = mutant("dueForMs", function (this: BmcTrigger, host, lease, _unrenewedMs, now) {
    return dueForMs.call(this, host, lease, Infinity, now);
  });
  assert.ok(firstPowerCut(faults));
});

Deno.test("a storage outage powers nobody off, even in a partition and if one host reconnects late", () => {
  const faults: Faults = (below) => {
    const atS = 30 + below(20);
    const forS = 1 + below(29);
    return [
      event("network-cut", "a", below(90), 200),
      event("storage-cut", "b", atS, forS),
      event("storage-cut", "a", atS, forS + below(forS + 1)), // TCP doubles its pauses
    ];
  };
  assert.equal(firstPowerCut(faults), undefined);
  using _ignoresOwnWrites = mutant("isSteady", () => true);
  assert.ok(firstPowerCut(faults));
});

Deno.test("a host that only loses the storage keeps its power", () => {
  assert.equal(firstPowerCut((below) => [event("storage-cut", "a", below(40), 1 + below(200))]), undefined);
});

Deno.test("a heartbeat that ended long before does not shorten the wait", () => {
  const outage = [event("network-cut", "a", 70, 50), event("storage-cut", "a", 70, 50)];
  assert.equal(powerCuts(simulate({ ...PAIR, events: outage })).length, 1);
  assert.deepEqual(powerCuts(simulate({ ...PAIR, events: [event("virtxd-killed", "a", 5), ...outage] })), []);
});

Deno.test("two separated hosts whose storage comes and goes never fence each other", () => {
  const faults: Faults = (below) => [
    ...PAIR.events,
    ...[..."abab"].map((host) => event("storage-cut", host, below(120), 1 + below(50))),
  ];
  let cuts = 0;
  for (const outcome of outcomes(faults)) {
    assert.deepEqual(outcome.violations, []);
    assert.ok(powerCuts(outcome).length <= 1);
    cuts += powerCuts(outcome).length;
  }
  assert.ok(cuts > ROUNDS / 10);
  using _trustsSerf = mutant("dueForMs", () => 0);
  assert.equal(brokenIn(simulate(PAIR)), "H8");
});

Deno.test("random faults of all kinds keep the invariants with BMCs and default timeouts", () => {
  for (let seed = 0; seed < ROUNDS; seed++) {
    const outcome = simulate({ ...randomScenario(seed), timing: PAIR.timing, hasFenceDevices: true });
    if (brokenIn(outcome)) assert.fail(`seed ${seed}:\n${timelineText(outcome)}`);
  }
});
