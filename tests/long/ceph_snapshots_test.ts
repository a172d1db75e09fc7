// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Ceph } from "../../scripts/lab/ceph.ts";
import { CephDesk } from "../lab/support/ceph_desk.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { installCopyingGuestfish, requireSnapshotByte } from "../lab/support/copying_guestfish.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("snapshots on Ceph are read without a revert, and backups leave none behind", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  const ceph = await Ceph.ofLab(lab.lab.record);
  for (const n of [1, 2]) await installCopyingGuestfish(lab.host(n));
  await using cluster = await LabCluster.start(lab);
  const desk = await CephDesk.set(cluster, ceph);
  const { cli } = desk;
  const other = await CliHost.set(cluster, 2);
  const snapshotsOf = async (image: string): Promise<readonly string[]> =>
    JSON.parse(await ceph.run("rbd", "snap", "ls", `vms/${image}`, "--format=json"))
      .map(({ name = "" }) => name);
  const vm = await desk.create("web", "--disk 16MiB --start");
  const write = async (byte: number) => {
    for (const disk of [0, 1]) await desk.write(1, vm, byte, disk);
  };
  for (const byte of [1, 2]) {
    await write(byte);
    await cli.must(`virtx snapshot create web with${byte}`);
  }
  await write(3);
  const taken = await snapshotsOf("web.disk0");

  await t.step("a clone has the volume and the file of its snapshot, while the guest runs", async () => {
    await other.must("virtx vm clone web past --snapshot with1");
    const [volume, file] = JSON.parse(await cli.must("virtx vm disks past -o json"));
    assert.equal(volume.path, "rbd://vms/past.disk0");
    await desk.has("past.disk0", 1);
    await cli.must(`qemu-io -r -c 'read -P 1 1M 1M' ${file.path}`);
    await desk.has("web.disk0", 3);
    assert.deepEqual([await snapshotsOf("web.disk0"), await snapshotsOf("past.disk0")], [taken, []]);
  });

  await t.step("snapshot files opens the snapshot's volume on any host", async () => {
    await requireSnapshotByte(cli, "web", "with1", 1);
    await requireSnapshotByte(other, "web", "with2", 2);
  });

  await t.step("backup untrack deletes only the snapshots of backups, running or stopped", async () => {
    for (const state of ["running", "stopped"]) {
      if (state === "stopped") await cli.must("virtx vm kill web --yes");
      await cli.must("virtx vm backup web --incremental && virtx vm backup web --incremental");
      assert.deepEqual((await desk.increments(vm)).slice(-2), [[false, false], [true, true]], state);
      assert.equal((await snapshotsOf("web.disk0")).length, taken.length + 1, state);
      await other.must("virtx backup untrack web");
      assert.deepEqual(await snapshotsOf("web.disk0"), taken, state);
    }
    await cli.must("virtx backup restore web --name restored --pool vms");
    await desk.has("restored.disk0", 3);
  });

  await t.step("the last backup takes its snapshot along", async () => {
    await cli.must("virtx vm backup web --incremental");
    await other.must("virtx backup delete web --all --yes");
    assert.deepEqual(await snapshotsOf("web.disk0"), taken);
  });

  await t.step("a stopped VM's snapshot is read too, and the clones outlast their origin", async () => {
    await cli.must("virtx vm clone web later --snapshot with2");
    await requireSnapshotByte(cli, "web", "with2", 2);
    await cli.must("virtx snapshot delete web with1 --yes && virtx vm delete web --storage --now --yes");
    assert.doesNotMatch(await ceph.run("rbd", "ls", "vms"), /web/);
    await desk.has("past.disk0", 1);
    await desk.has("later.disk0", 2);
  });
});
