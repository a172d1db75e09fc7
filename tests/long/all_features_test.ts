// SPDX-License-Identifier: GPL-2.0-or-later
import { dependentSteps } from "../support/dependent_steps.ts";
import { withEverything } from "../lab/support/matrix/kinds.ts";
import { refusalOf } from "../lab/support/matrix/refusals.ts";
import { ALL_JOBS, revertAll, runCell } from "../lab/support/matrix/run.ts";
import { labSite } from "../lab/support/matrix/site.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { haltUefiGuests } from "./support/halted_firmware.ts";

Deno.test("every job works on a linked UEFI VM with TPM, snapshots, jobs, HA and a replica", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(3, { sanlock: true });
  const vm = await withEverything(await labSite(sites));
  await haltUefiGuests(sites.lab.lab.hosts);
  for (const job of ALL_JOBS) {
    if (job === "Switch over and back") await step("its snapshots still revert", () => revertAll(vm));
    await step(job, async () => {
      await vm.setRunning(refusalOf(job, undefined, true) === undefined);
      await runCell(vm, job);
    });
  }
});
