// SPDX-License-Identifier: GPL-2.0-or-later
import type { Job } from "../lab/support/matrix/jobs.ts";
import { KINDS } from "../lab/support/matrix/kinds.ts";
import { ALL_JOBS, runCell } from "../lab/support/matrix/run.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { ADOPTION_STEPS, oldVm } from "../long/support/confined_adoption.ts";
import { KernelHosts } from "../long/support/kernel_hosts.ts";
import { lvmSite, startWithPools } from "../long/support/lvm_site.ts";
import {
  assertTidy,
  deleteForGood,
  killDuringMove,
  moveIntoPool,
  restoreAndUndo,
} from "../long/support/lvm_steps.ts";

const SELECTED = new RegExp(Deno.env.get("VIRTX_TEST_CELLS") ?? "");
/** Each volume costs a minute here, so most jobs get a VM with one. There is no second site. */
const JOBS: readonly Job[] = [...new Set<Job>(["Detach a disk", ...ALL_JOBS])]
  .filter((job) => job !== "Switch over and back");

Deno.test("each job on a VM with LVM volumes, and an adoption under AppArmor", async (t) => {
  await using hosts = await KernelHosts.boot({ clockSlowdown: 3 });
  await startWithPools(hosts);
  const site = lvmSite(hosts);
  const vm = await KINDS.LVM(site, false);
  const cell = (what: string, run: () => Promise<void>): Promise<boolean> => {
    const name = `LVM, ${vm.isRunning ? "running" : "stopped"}: ${what}`;
    return t.step({ name, ignore: !SELECTED.test(name), fn: run });
  };

  await cell("a restore in place is undone", () => restoreAndUndo(vm));
  for (const isRunning of [false, true]) {
    await vm.setRunning(isRunning);
    for (const job of JOBS.filter((job) => isRunning || job !== "Delete and undelete")) {
      await cell(job, async () => {
        await runCell(vm, job, "LVM");
        if (job === "Move a disk" && isRunning) await killDuringMove(vm, hosts);
        if (job === "Move a disk") await moveIntoPool(vm);
        await assertTidy(vm, hosts);
      });
    }
  }
  await vm.setRunning(false);
  await cell("its deletion is final", () => deleteForGood(vm, hosts));

  const adopts = SELECTED.test("AppArmor");
  const old = oldVm(site, hosts.two);
  const step = dependentSteps(t);
  for (const [name, run] of adopts ? Object.entries(ADOPTION_STEPS) : []) {
    await step(`AppArmor: ${name}`, () => run(old, hosts.two));
  }
});
