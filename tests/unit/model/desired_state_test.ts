// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type DesiredState, stepTowards } from "../../../lib/model/cluster/desired_state.ts";
import { Runstate } from "../../../lib/model/enums.ts";

/** The steps towards a state, by the name of the run state. Run states without a step are left out. */
function steps(desired: DesiredState): Record<string, string> {
  return Object.fromEntries(
    Object.entries(Runstate).flatMap(([name, runstate]) => {
      const step = stepTowards(desired, runstate);
      return step === undefined ? [] : [[name, step]];
    }),
  );
}

Deno.test("a VM that should run is started if it is off, resumed if it is paused, and otherwise left alone", () => {
  assert.deepEqual(steps("running"), { poweroff: "start", crashed: "start", paused: "resume" });
});

Deno.test("a VM that should be stopped is left alone if it is off or migrates", () => {
  const { poweroff, crashed, migrating, ...others } = steps("stopped");
  assert.deepEqual([poweroff, crashed, migrating], [undefined, undefined, undefined]);
  assert.deepEqual(Object.values(others), Array(Object.keys(Runstate).length - 3).fill("stop"));
});
