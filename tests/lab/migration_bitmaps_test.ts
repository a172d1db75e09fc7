// SPDX-License-Identifier: GPL-2.0-or-later
/** libvirt 12 treats a bitmap differently until QEMU has stored it, so these migrations follow backups. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { LoopDevice } from "../support/loop_device.ts";
import { run } from "../support/run.ts";
import { BLOCK_BYTES, type KnownVm } from "./support/known_vm.ts";
import { TwoSites } from "./support/two_sites.ts";

const LOCAL_POOL = "/vms/ds/local";

/** Fills 24 MiB of the guest's memory, so that a migration at 1 MiB/s is slow enough to be interrupted. */
async function fillMemory({ desk, uuid }: KnownVm): Promise<void> {
  await desk.must(`set -e
    address=$(virsh qemu-monitor-command ${uuid} --hmp gpa2hva 0x1000000 | grep -o '0x[0-9a-f]*' | tail -n 1)
    head -c 24M /dev/urandom | dd of=/proc/$(cat /run/libvirt/qemu/${uuid}.pid)/mem bs=1M seek=$((address)) \\
      iflag=fullblock oflag=seek_bytes conv=notrunc status=none`);
}

Deno.test("live migrations keep the bitmaps of backups and replicas whole", async (t) => {
  const step = dependentSteps(t);
  await using first = await LoopDevice.create(64);
  await using second = await LoopDevice.create(64);
  await using sites = await TwoSites.up(3);
  const vm = await sites.replicatedVm("known");

  const migrate = async (flags = "") => {
    const to = 4 - vm.at;
    await vm.must(`vm migrate --host virt${to} ${flags}`);
    vm.at = to;
  };
  /** Makes a backup that must be incremental and have all that the guest has written. */
  const requireIncrement = async () => {
    await vm.must("vm backup");
    const backup = (await vm.backups()).at(-1);
    assert.deepEqual(backup?.disks.map(({ why }) => why), ["", ""]);
    const files = await vm.desk.must(`find /vms -path '*/${vm.uuid}/${backup?.name}/*.qcow2' | sort`);
    await vm.requireFiles(files.trim().split("\n"), vm.content, "the increment");
  };
  /** A comparison would be right too, so the log must not tell of one. */
  const requireCycle = async () => {
    assert.ok(await sites.sync(vm) <= 2 * 16 * BLOCK_BYTES);
    await sites.requirePoint(2, vm, vm.content);
    assert.doesNotMatch(sites.hosts.daemon(vm.at).process.output, /has to be compared with its replica/);
  };
  const abortMigration = async () => {
    await fillMemory(vm);
    const flags = `--host virt${4 - vm.at} --bandwidth 1MiB --converge giveup --deadline 2s`;
    await sites.refuses(vm.at, vm.line(`vm migrate ${flags}`), /exceeded its time limit/);
  };

  await step("an aborted migration, a snapshot and a restart lose no part of a bitmap", async () => {
    await vm.must("vm backup");
    await vm.write();
    await abortMigration();
    await vm.write();
    await vm.must("snapshot create one");
    await vm.must("vm kill --yes");
    await vm.must("vm start --host virt1");
    await requireIncrement();
    await requireCycle();
  });

  await step("the first migration of a VM with a snapshot works", async () => {
    await vm.write();
    await migrate();
    await vm.write();
    await requireIncrement();
    await requireCycle();
  });

  await step("bitmaps with parts in two layers outlast an abort, and post-copy", async () => {
    await vm.write();
    await vm.must("snapshot create two");
    await vm.write();
    await abortMigration();
    await requireCycle();
    await vm.write();
    const source = sites.hosts.daemon(vm.at);
    await migrate("--bandwidth 1MiB --converge postcopy --deadline 1s");
    assert.match(source.process.output, /does not converge.*postcopy/);
    await vm.write();
    await requireIncrement();
    await requireCycle();
  });

  await t.step("a VM with a snapshot migrates right after its first backup", async () => {
    await sites.desk(1).must(`set -e
      virtx vm create --name layered --host virt1 --cpu-model maximum --memory 64MiB --disk size=2MiB --start
      virtx snapshot create layered one
      virtx vm backup layered
      virtx vm migrate layered --host virt3`);
  });

  await t.step("a linked clone migrates after a backup, also while a local disk is copied", async () => {
    const desk = sites.desk(1);
    for (const [n, { path }] of [[1, first], [3, second]] as const) {
      await run("mkfs.ext4", "-q", path);
      await sites.desk(n).must(`mkdir -p ${LOCAL_POOL} && mount ${path} ${LOCAL_POOL}`);
    }
    await desk.must(`set -e
      qemu-img create -q -f qcow2 /vms/ds/base.qcow2 2M
      virtx image add base /vms/ds/base.qcow2
      virtx vm create --name linked --host virt1 --cpu-model maximum --memory 64MiB --image base --linked \\
        --disk size=2MiB --disk path=${LOCAL_POOL}/data.qcow2,size=2MiB --start
      virtx vm backup linked
      virtx vm migrate linked --host virt3 --copy-disks
      virtx vm backup linked`);
    const [, backup] = JSON.parse(await desk.must("virtx backup list linked -o json"));
    assert.equal(backup.disks[0].why, "");
  });
});
