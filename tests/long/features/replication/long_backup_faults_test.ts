// SPDX-License-Identifier: GPL-2.0-or-later
/** Whatever ends a backup that reads from a snapshot, that is merged, and the next copies are right. */
import assert from "node:assert/strict";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { IS_LONG } from "../../../support/walk_length.ts";
import { BackedUpSource } from "./backed_up_source.ts";

/** The short form kills with half a snapshot, and with a whole backup whose snapshot is not merged. */
const KILL_POINTS = IS_LONG
  ? ["backup.tracked", "snapshot.topped", "snapshot.taken", "backup.finished", "snapshot.switched"]
  : ["snapshot.topped", "backup.finished"];

Deno.test("a backup's temporary snapshot is merged whatever happens to virtxd or the guest", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(3);
  const source = await BackedUpSource.start(sites, { fullS: 120 });
  const { vm } = source;
  await source.quickBackup();

  for (const point of KILL_POINTS) {
    await step(`a kill of virtxd at ${point}`, async () => {
      await source.setJob();
      await source.writesEnough();
      const run = () => source.desk.sh("virtx backup job run slow --wait");
      await sites.killAt(1, point, run);
      // The job would begin again.
      await source.desk.must("virtx backup job delete slow");
      await source.requireAllWell();
    });
  }

  await step("after the guest has ended, the backup is completed", async () => {
    await source.setJob();
    const backup = await source.beginSlowBackup();
    await source.desk.must(`virsh destroy --graceful ${vm.uuid}`);
    assert.equal(await source.requireBackup(backup), "");
    await source.requireMerged();
    await vm.start();
    await source.requireAllWell();
  });

  await step("a power cut", async () => {
    await source.setJob();
    const { ended } = await source.beginSlowBackup();
    await source.desk.must("virtx backup job delete slow");
    await sites.powerCut(1).then((down) => down[Symbol.asyncDispose]());
    await ended;
    await source.requireMerged();
    await source.desk.shows("virtx vm get db --state -o 'template={state}'", /off|crashed|stopped/);
    await vm.start();
    await source.requireAllWell({ isTracked: false });
  });

  await step("a migration cancels it at its deadline, and the target merges", async () => {
    const count = (await source.backups()).length;
    await source.setJob("--full-every 1");
    const { ended } = await source.beginSlowBackup();
    await source.desk.must("virtx backup job delete slow && virtx vm migrate db --host virt3");
    vm.desk = sites.desk(3);
    await ended;
    assert.equal((await source.backups()).length, count);
    await source.requireAllWell();
  });
});
