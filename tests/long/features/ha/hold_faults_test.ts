// SPDX-License-Identifier: GPL-2.0-or-later
/** Second faults while guests are held. The writer's LUN stays within reach, so only promises guard it. */
import { testCases } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";

Deno.test("a held guest ends before another host starts its VM", async (t) => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1] });
  await testCases(t, ha, [
    "storage of all away, and back for the other host only",
    "storage of all away, and the hold service hangs",
    "storage of all away, and the hold service killed",
  ]);
});
