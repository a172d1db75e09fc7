// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { search } from "../../../../../support/ha/small_model.ts";

const [FAULTS, STATES_MIN] = Deno.env.has("VIRTX_TEST_LONG") ? [3, 100_000] : [2, 10_000];

Deno.test(`no order of steps and ${FAULTS} faults on two hosts breaks an invariant`, () => {
  const { states, counterexample } = search(FAULTS);
  assert.equal(counterexample, undefined, counterexample?.join("\n"));
  assert.ok(states > STATES_MIN, `only ${states} states were searched`);
});
