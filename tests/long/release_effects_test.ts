// SPDX-License-Identifier: GPL-2.0-or-later
/** A script of an earlier release still does the same. If not, fix the product, never the recordings. */
import assert from "node:assert/strict";
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { type Call, differences } from "../support/releases/effect_comparison.ts";
import { effectLines, runCalls } from "../support/releases/effect_script.ts";
import { recordings } from "../support/releases/recordings.ts";

/** The results of a release that were wrong, and stay corrected. */
async function correctedSince(release: string): Promise<readonly string[]> {
  const file = new URL(`../support/releases/corrected/${release}.txt`, import.meta.url);
  const text = await unlessMissing(Deno.readTextFile(file)) ?? "";
  return text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
}

Deno.test("a script leaves the same VMs, files and data as with each release", async (t) => {
  const now = await runCalls(effectLines());
  for (const [release, recorded] of recordings<readonly Call[]>("effects.json", "0.5.0")) {
    await t.step(`${release} differs only in what was corrected`, async () => {
      assert.deepEqual(differences(recorded, now).toSorted(), (await correctedSince(release)).toSorted());
    });
  }
});
