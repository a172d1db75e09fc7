// SPDX-License-Identifier: GPL-2.0-or-later
/** Snapshots, linked disks and the record of changes, with all else that is done to a VM. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { LoopDevice } from "../support/loop_device.ts";
import { run } from "../support/run.ts";
import { seededRandom } from "../support/virtual_time.ts";

Deno.test("layers and links keep their data through other changes of a VM", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(3));
  const { desk, uuid } = vm;
  const backUp = async (one = vm) => {
    await one.must("vm backup");
    const { name = "" } = (await one.backups()).at(-1) ?? {};
    const files = [0, 1].map((n) => `/vms/ds/.virtxd/backups/${one.uuid}/${name}/disk${n}.qcow2`);
    await one.requireFiles(files, one.content, name);
  };
  const whileOff = async (...lines: string[]) => {
    for (const line of ["vm stop --force", ...lines, "vm start"]) await vm.must(line);
  };

  await step("a backup has a revert that was merged since the last one", async () => {
    for (
      const merge of [() => vm.must("snapshot delete a --yes"), () => whileOff("snapshot delete a --yes")]
    ) {
      await backUp();
      await vm.write();
      const { content } = vm;
      await vm.must("snapshot create a");
      await vm.write();
      await vm.must("snapshot revert a --yes");
      vm.content = content;
      await vm.write();
      await merge();
      await backUp();
    }
  });

  await step("and what was written over a snapshot that was taken while it was off", async () => {
    await whileOff("snapshot create a");
    await vm.write();
    await vm.must("snapshot create b");
    await vm.write();
    for (const name of ["a", "b"]) await vm.must(`snapshot delete ${name} --yes`);
    await backUp();
  });

  await step("and what was written while the disk was in another file", async () => {
    await vm.write();
    await vm.must("vm move-disk a.qcow2 /vms/ds/known/c.qcow2");
    await vm.write();
    // The old file has grown by the record of changes, and must have gone to the trash all the same.
    await vm.must("vm move-disk c.qcow2 /vms/ds/known/a.qcow2");
    await desk.must("virtx trash empty --all --yes");
    await vm.write();
    await backUp();
  });

  await step("a guest with layers is changed, saved and deleted, and comes back", async () => {
    await vm.must("snapshot create a --memory");
    await vm.write();
    await vm.must("vm update --custom team=blue");
    await desk.must(`virsh managedsave ${uuid}`);
    await desk.shows(`${vm.line("vm start")} && echo started`, /started/);
    await vm.write();
    await vm.must("vm kill --yes");
    await vm.must("vm delete --storage --yes");
    await vm.must("trash restore");
    await vm.must("vm start");
    await vm.check("after the trash");
    await backUp();
  });

  await step("a VM starts after virsh has merged its layers", async () => {
    for (const disk of ["vda", "vdb"]) await desk.must(`virsh blockcommit ${uuid} ${disk} --active --pivot`);
    await whileOff("snapshot forget --yes");
    await vm.must("snapshot create b");
    await vm.check("after virsh");
  });

  await step("a linked disk is complete in a backup and after a move", async () => {
    await whileOff("vm template base");
    await desk.must("virtx vm create --name linked --template base --linked --start");
    const linked = await vm.copy("linked");
    await linked.write();
    await backUp(linked);
    await linked.must("snapshot create a");
    await linked.write();
    await linked.must("vm kill --yes");
    await linked.must("snapshot delete a --yes");
    await linked.must("vm start");
    for (const [n, file] of (await linked.tops()).entries()) {
      assert.match((await desk.sh("virtx image delete base --yes")).stderr, /needed by VM "linked"/);
      await linked.must(`vm move-disk ${file} /vms/ds/linked/own${n}.qcow2`);
    }
    assert.match((await desk.sh("virtx image delete base --yes")).stderr, /in the trash/);
    await desk.must("virtx trash empty --all --yes && virtx image delete base --yes");
    await desk.must(`${linked.line("vm kill --yes")} && ${linked.line("vm start")}`);
    await linked.check("without the template");
  });
});

Deno.test("a full clone shares the blocks of its original on a file system that can do so", async () => {
  await using device = await LoopDevice.create(400);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  await run("mkfs.xfs", "-q", device.path);
  const cli = await CliHost.set(cluster), pool = "/vms/ds/xfs";
  await cli.must(`mkdir ${pool} && mount ${device.path} ${pool}`);
  await cli.must(`virtx vm create --name big --memory 64MiB --disk ${pool}/big/disk0.qcow2,size=1GiB`);
  await cli.must(`qemu-io -c 'write -P 7 1M 64M' ${pool}/big/disk0.qcow2`);
  const usedMiB = async () => Number(await cli.must(`df -m --output=used ${pool} | tail -1`));
  const before = await usedMiB();
  await cli.must("virtx vm clone big copy");
  assert.ok(await usedMiB() - before < 16, "the clone takes no space for its data");
  await cli.must(`qemu-img compare ${pool}/big/disk0.qcow2 ${pool}/copy/disk0.qcow2`);
  await cli.must(`qemu-io -c 'write -P 8 1M 1M' ${pool}/big/disk0.qcow2`);
  await cli.must(`qemu-io -c 'read -P 7 1M 64M' ${pool}/copy/disk0.qcow2`);
});
