// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { walkOverRights } from "../lab/support/rights/walk.ts";
import { seedFor } from "../support/drawn_seed.ts";
import { walkLength } from "../support/walk_length.ts";

Deno.test("every credential reaches what the model says, after each step of a long walk", async () => {
  const steps = walkLength("VIRTX_TEST_RIGHTS_STEPS", { short: 120, long: 400 });
  const faults = await walkOverRights({ seed: seedFor("the walk over rights"), steps });
  assert.deepEqual([...faults.values()], []);
});
