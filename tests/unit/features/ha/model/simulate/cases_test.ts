// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { timelineText } from "../../../../../../lib/features/ha/cli/simulation/timeline.ts";
import { step } from "../../../../../../lib/features/ha/model/decide/step.ts";
import type { Action, VmView } from "../../../../../../lib/features/ha/model/decide/types.ts";
import { Sanlock } from "../../../../../../lib/features/ha/model/simulate/sanlock.ts";
import type { Scenario } from "../../../../../../lib/features/ha/model/simulate/scenario.ts";
import { simulate } from "../../../../../../lib/features/ha/model/simulate/simulate.ts";
import { golden } from "../../../../../support/fixtures.ts";
import { CASES } from "../../../../../support/ha/cases.ts";

Deno.test("each named case keeps the invariants, ends as it should, and has its known course", () => {
  const traces = CASES.map(({ name, scenario, end }) => {
    const outcome = simulate(scenario);
    const trace = `# ${name}\n${timelineText(outcome)}`;
    assert.deepEqual(outcome.violations, [], trace);
    assert.equal(outcome.vms.map(({ host = "-" }) => host).join(" "), end, trace);
    return trace;
  }).join("\n");
  assert.equal(traces, golden("ha_traces.txt", traces));
});

function scenarioOf(name: string): Scenario {
  const found = CASES.find((one) => one.name === name);
  assert.ok(found);
  return found.scenario;
}

function brokenBy(scenario: Scenario): string[] {
  return simulate(scenario).violations.map(({ invariant }) => invariant).sort();
}

Deno.test("the checker finds two copies if sanlock is killed on a host without a watchdog", () => {
  assert.deepEqual(brokenBy({ ...scenarioOf("sanlock killed"), hasWatchdog: false }), ["H1", "H2", "H5"]);
});

Deno.test("the checker finds two copies if an administrator calls a host dead that is not", () => {
  const scenario = scenarioOf("sanlock killed");
  const events = [
    ...scenario.events,
    { kind: "network-cut", atS: 10, hosts: ["virt1"] },
    { kind: "confirm-dead", atS: 30, hosts: ["virt1"] },
  ] as const;
  assert.deepEqual(brokenBy({ ...scenario, events }), ["H1", "H2", "H5"]);
  assert.ok(simulate({ ...scenario, events }).wasLiedTo);
});

Deno.test("the checker finds two copies if a lease is dead before the watchdog resets its host", () => {
  const scenario = scenarioOf("sanlock killed");
  const timing = scenario.timing;
  const original = Sanlock.prototype.isOverdue;
  Sanlock.prototype.isOverdue = function (now) {
    return original.call(this, now - timing.fireTimeoutS);
  };
  try {
    assert.deepEqual(brokenBy(scenario), ["H1", "H2", "H5"]);
  } finally {
    Sanlock.prototype.isOverdue = original;
  }
});

Deno.test("the checker finds a core that never comes to rest, and one that ends a healthy guest", () => {
  const brokenWith = (name: string, act: (vm: VmView) => Action) => {
    const core: typeof step = (state, observation, now) => ({
      state: step(state, observation, now).state,
      actions: observation.vms.filter(({ guest, isBusy }) => guest !== "off" && !isBusy).map(act),
    });
    return simulate(scenarioOf(name), { step: core }).violations[0]?.invariant;
  };
  const rewrite = ({ uuid: vm, generation, record }: VmView) =>
    ({ kind: "record", change: "tidied", vm, generation, record, why: "" }) as const;
  const stop = ({ uuid: vm, generation }: VmView) => ({ kind: "stop", vm, generation, why: "" }) as const;
  assert.equal(brokenWith("Serf killed", rewrite), "H7");
  assert.equal(brokenWith("a paused guest stays", stop), "H4");
});
