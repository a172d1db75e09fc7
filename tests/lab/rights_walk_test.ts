// SPDX-License-Identifier: GPL-2.0-or-later
/** The short form of tests/long/rights_walk_test.ts. */
import assert from "node:assert/strict";
import { seedFor } from "../support/drawn_seed.ts";
import { walkOverRights } from "./support/rights/walk.ts";

Deno.test("a right that ends, ends everywhere, and no step widens one without a confirmation", async () => {
  const faults = await walkOverRights({ seed: seedFor("the walk over rights"), steps: 8 });
  assert.deepEqual([...faults.values()], []);
});
