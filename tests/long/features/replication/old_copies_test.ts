// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { imagesOf, TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { versionBefore } from "../../support/version_before.ts";

Deno.test("the wrong copies of 0.4.0 are found after an upgrade", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(2, { executable: await versionBefore("425db95c") });
  const a = sites.desk(1);
  const vm = await sites.replicatedVm("web");

  await step("0.4.0 exchanges the bases of two disks", async () => {
    const disks = [1, 0].map((n) => `--disk /vms/ds/db/disk${n}.qcow2,size=2MiB`).join(" ");
    await a.must(`virtx vm create --name db --memory 64MiB --cpu-model maximum ${disks} --start`);
    await a.must("virtx vm backup db web && virtx vm replicate db --to b --every 1d");
    for (const n of [1, 2]) {
      await sites.until(n, "db", ({ role, synced }) => role === "source" && synced > 0);
      await sites.desk(n).must("virtx vm switchover db --force --yes");
    }
    for (const name of ["db", "web"]) {
      assert.match(await a.must(`virtx vm backup ${name}`), /only the changes/);
    }
  });

  await step("0.4.0 leaves undone writes in a replica", async () => {
    const disk = "/vms/ds/web/a.qcow2";
    await vm.must("vm kill --yes");
    await a.must(`cp ${disk} saved && qemu-io -c 'write -P 9 0 1M' ${disk} && virtx replica sync web`);
    await a.must(`cp saved ${disk} && virtx replica sync web && virtx vm start web`);
    await assert.rejects(sites.requirePoint(2, vm, vm.content));
  });

  await step("the upgraded site flags the wrong chain, and continues the other", async () => {
    // No scheduled verification may come before the switchover's.
    await sites.hosts.killDaemon(2);
    await (await sites.withoutDaemon(1))[Symbol.asyncDispose]();
    await vm.must("vm replicate --verify none");
    await sites.hosts.startDaemon(2, { executable: await versionBefore("425db95c") });
    await sites.refuses(1, "virtx backup verify db", /is based on another disk/);
    assert.match(await a.must("virtx vm backup db"), /is based on another disk/);
    assert.match(await a.must("virtx backup list db"), /full[^]*damaged[^]*full/);
    assert.match(await vm.must("vm backup"), /only the changes/);
  });

  await step("the schedule verifies at once, and a switchover repairs first", async () => {
    await sites.until(1, "db", ({ verified }) => Boolean(verified));
    assert.equal((await sites.replica(1, "web"))?.verified, 0);
    assert.match(await vm.must("vm switchover --force --yes"), /differed in .*a.qcow2.* was repaired/);
    vm.at = 2;
    await vm.check("after the switchover");
  });

  await step("a source of 0.4.0 replicates to the upgraded site", async () => {
    await vm.write();
    await sites.sync(vm);
    await sites.requirePoint(1, vm, vm.content);
    assert.equal((await sites.replica(1, "web"))?.verified, 0);
  });

  await step("the upgraded site makes it compare the disks before a switchover", async () => {
    const [image] = imagesOf(vm, (await sites.points(1, vm)).at(-1) ?? assert.fail());
    await a.must(`qemu-io -c 'write -P 9 0 1M' ${image}`);
    await vm.must("vm switchover --force --yes");
    vm.at = 1;
    await vm.check("after the way back");
  });
});
