// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The short form of tests/long/features/ha/ha_test.ts. It waits for a lease to expire, which is too slow for
 * the feature's own directory: `--changed` runs that within five minutes.
 */
import { testCases } from "../long/support/ha_cases.ts";
import { HaLab } from "../long/support/ha_lab.ts";

Deno.test("a guest that keeps writing is restarted after a fault of its host, and never runs twice", async (t) => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1] });
  await testCases(t, ha, ["network and storage", "power cut"]);
});
