// SPDX-License-Identifier: GPL-2.0-or-later
/** The named faults that end a guest. They mostly wait for sanlock, three times as long before 3.9. */
import { testCases } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

Deno.test("a guest whose host fails or loses the storage is restarted, and never runs twice", async (t) => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1] });
  await testCases(t, ha, ["storage only", "host frozen for 30 s", "power cut of all"]);
  // Other files have these faults too: lab/failover_test.ts, lab/features/ha/ha_test.ts and fencing_test.ts.
  if (IS_LONG) await testCases(t, ha, ["power cut", "network and storage", "QEMU killed", "sanlock killed"]);
});
