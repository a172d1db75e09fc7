// SPDX-License-Identifier: GPL-2.0-or-later
/** A script of the previous release still does the same. If not, fix the product, never the recordings. */
import assert from "node:assert/strict";
import { ACCEPTED_DIFFERENCES } from "../support/releases/accepted_differences.ts";
import { type Call, differences } from "../support/releases/effect_comparison.ts";
import { runCalls } from "../support/releases/effect_script.ts";
import { recording } from "../support/releases/recordings.ts";

Deno.test("a script leaves the same VMs, files and data as with the previous release", async () => {
  const recorded = recording<readonly Call[]>("effects.json");
  const now = await runCalls(recorded.map(({ line }) => line));
  assert.deepEqual(differences(recorded, now), ACCEPTED_DIFFERENCES.effects);
});
