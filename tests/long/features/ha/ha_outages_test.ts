// SPDX-License-Identifier: GPL-2.0-or-later
/** The named faults after which a VM must stay on its host. Each outlasts the wait for a take-over. */
import { testCases } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { sampleOf } from "../../../support/walk_length.ts";

const HARMLESS = ["network only", "virtxd killed", "virtxd hung", "libvirtd killed", "Serf killed"] as const;

Deno.test("a VM stays on its host if that keeps the storage, or if all hosts lose it", async (t) => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1] });
  await testCases(t, ha, [
    ...sampleOf(HARMLESS, 2),
    "storage of all away for 10 s",
    "storage of all away until the leases have expired",
  ]);
});
