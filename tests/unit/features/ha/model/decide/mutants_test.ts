// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { step } from "../../../../../../lib/features/ha/model/decide/step.ts";
import { HOLD_RULES } from "../../../../../../lib/features/ha/model/simulate/hold.ts";
import type { Scenario } from "../../../../../../lib/features/ha/model/simulate/scenario.ts";
import { type Outcome, simulate } from "../../../../../../lib/features/ha/model/simulate/simulate.ts";
import { golden } from "../../../../../support/fixtures.ts";
import { CASES } from "../../../../../support/ha/cases.ts";
import { HOLD_MUTANTS, MUTANTS, mutated, mutatedHold } from "../../../../../support/ha/mutants.ts";
import { brokenIn, randomScenario, shrink } from "../../../../../support/ha/schedules.ts";
import { search } from "../../../../../support/ha/small_model.ts";
import { TempDir } from "../../../../../support/temp_dir.ts";

/** What has happened. A mutant that only changes what hosts say is not killed. */
function deeds({ timeline }: Outcome): string {
  return timeline.filter(({ kind }) => kind === "action" || kind === "fact")
    .map(({ atS, subject, text }) => `${atS} ${subject} ${text.split(":")[0]}`).join("\n");
}

const EXPECTED = CASES.map(({ scenario }) => deeds(simulate(scenario)));

/** What shows that a core is wrong: best an invariant, else another end of a case, else another course. */
function killerOf(core: typeof step, holdRules = HOLD_RULES): string | undefined {
  let byEnd, byCourse;
  for (const [at, { name, scenario, end }] of CASES.entries()) {
    const outcome = simulate(scenario, { step: core, holdRules });
    const broken = brokenIn(outcome);
    if (broken !== undefined) return `${broken} in "${name}"`;
    if (outcome.vms.map(({ host = "-" }) => host).join(" ") !== end) byEnd ??= `the end of "${name}"`;
    if (deeds(outcome) !== EXPECTED[at]) byCourse ??= `the course of "${name}"`;
  }
  return byEnd ?? byCourse ?? search(1, core).counterexample?.at(-1)?.replace(/:.*/, " in the small model");
}

Deno.test("each broken rule of the decision core is found", async () => {
  await using temp = await TempDir.create();
  const directory = temp.path;
  const found = new Map<string, string | undefined>();
  for (const mutant of MUTANTS) found.set(mutant[0], killerOf(await mutated(mutant, directory)));
  for (const mutant of HOLD_MUTANTS) {
    found.set(mutant[0], killerOf(step, await mutatedHold(mutant, directory)));
  }
  assert.deepEqual([...found.keys()].filter((fault) => found.get(fault) === undefined), []);
  const text = [...found].map(([fault, killer]) => `${fault}: ${killer}\n`).join("");
  assert.equal(text, golden("ha_mutants.txt", text));
  assert.equal(
    killerOf(await mutated(["no fault", "step", "free-- <= 0", "free-- < 1"], directory)),
    undefined,
  );
});

Deno.test("the search of the small model finds broken rules by itself", async () => {
  await using temp = await TempDir.create();
  const expected = new Map([
    ["Serf alone is a proof", "H2"],
    ["a free lease is a proof", "H2"],
    ["a dead lease is no proof", "H3"],
    ["sanlock's signal is a shutdown", "H3"],
    ["a claim is not bound to its generation", "H6"],
  ]);
  const found = new Map();
  for (const mutant of MUTANTS.filter(([fault]) => expected.has(fault))) {
    found.set(mutant[0], search(1, await mutated(mutant, temp.path)).counterexample?.at(-1)?.slice(0, 2));
  }
  assert.deepEqual(found, expected);
});

Deno.test("random schedules find a broken rule, and shrink to one event", async () => {
  await using temp = await TempDir.create();
  const mutant = MUTANTS.find(([fault]) => fault === "a failing lease is a proof");
  assert.ok(mutant);
  const core = await mutated(mutant, temp.path);
  const run = (scenario: Scenario) => simulate(scenario, { step: core });
  const failing = Array.from({ length: 200 }, (_, seed) => randomScenario(seed))
    .find((scenario) => scenario.events.length > 3 && brokenIn(run(scenario)) === "H2");
  assert.ok(failing);
  const small = shrink(failing, run);
  assert.deepEqual([brokenIn(run(small)), small.events.length, small.vms.length], ["H2", 1, 1]);
});
