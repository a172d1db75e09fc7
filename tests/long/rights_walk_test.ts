// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { walkOverRights } from "../lab/support/rights/walk.ts";
import { seedFor } from "../support/drawn_seed.ts";
import { walkLength } from "../support/walk_length.ts";
import { versionBefore } from "./support/version_before.ts";

const RELEASE_0_6_0 = "e482d40f7";

Deno.test("every credential reaches what the model says, after each step of a long walk", async () => {
  const steps = walkLength("VIRTX_TEST_RIGHTS_STEPS", 400);
  const faults = await walkOverRights({ seed: seedFor("the walk over rights"), steps });
  assert.deepEqual([...faults.values()], []);
});

Deno.test("the walk over rights finds five faults of 0.6.0", async () => {
  const faults = await walkOverRights({ seed: 1, steps: 20, executable: await versionBefore(RELEASE_0_6_0) });
  const missed = (["visit", "granting", "forwarded", "data", "stream"] as const).filter((fault) =>
    !faults.has(fault)
  );
  assert.deepEqual(missed, []);
});
