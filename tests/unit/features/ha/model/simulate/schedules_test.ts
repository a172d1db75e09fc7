// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { timelineText } from "../../../../../../lib/features/ha/cli/simulation/timeline.ts";
import { simulate } from "../../../../../../lib/features/ha/model/simulate/simulate.ts";
import { brokenIn, randomOutage, randomScenario, shrink } from "../../../../../support/ha/schedules.ts";

const SCHEDULES = Deno.env.has("VIRTX_TEST_LONG") ? 50_000 : 2_000;

Deno.test(`${SCHEDULES} random schedules of faults keep the invariants`, () => {
  let [withRestart, excused] = [0, 0];
  for (let seed = 0; seed < SCHEDULES; seed++) {
    const outcome = simulate(randomScenario(seed));
    if (brokenIn(outcome) !== undefined) {
      const small = shrink(randomScenario(seed));
      assert.fail(`seed ${seed}, shrunk:\n${timelineText(simulate(small))}\n${JSON.stringify(small)}`);
    }
    if (outcome.timeline.some(({ text }) => text.startsWith("claims"))) withRestart++;
    if (outcome.wasLiedTo) excused++;
  }
  assert.ok(withRestart > SCHEDULES / 3, `only ${withRestart} schedules have a claim`);
  assert.ok(excused < SCHEDULES / 100, `${excused} schedules are not checked`);
});

Deno.test(`${SCHEDULES / 2} random outages of all hosts, with further faults in them, keep the invariants`, () => {
  let [survived, killed] = [0, 0];
  for (let seed = 0; seed < SCHEDULES / 2; seed++) {
    const outcome = simulate(randomOutage(seed));
    if (brokenIn(outcome) !== undefined) {
      const small = shrink(randomOutage(seed));
      assert.fail(`seed ${seed}, shrunk:\n${timelineText(simulate(small))}\n${JSON.stringify(small)}`);
    }
    if (outcome.timeline.some(({ text }) => text.startsWith("has the lease of"))) survived++;
    if (outcome.timeline.some(({ text }) => text.startsWith("kills"))) killed++;
  }
  assert.ok(Math.min(survived, killed) > SCHEDULES / 20, `${survived} holds succeed, and ${killed} fail`);
});

Deno.test("a host without sanlock has lost its VMs when it wakes up, since its watchdog is overdue", () => {
  assert.equal(brokenIn(simulate(randomScenario(42_613))), undefined);
});

Deno.test("a start by virsh is not owed if its host loses the storage before it can record it", () => {
  assert.equal(brokenIn(simulate(randomScenario(48_759))), undefined);
});

Deno.test("the steps that the simulator leaves out would have decided nothing", () => {
  // With slow storage, the moment at which a look begins matters.
  const scenarios = Array.from({ length: 100 }, (_, seed) => randomScenario(seed))
    .filter(({ events }) => events.every(({ kind }) => kind !== "storage-slow"));
  for (const scenario of scenarios) {
    assert.deepEqual(simulate(scenario, { stepsAlways: true }).timeline, simulate(scenario).timeline);
  }
});
