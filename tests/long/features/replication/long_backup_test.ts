// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * libvirt runs one backup job per guest, which backups and replication cycles both need. So a long backup
 * reads from a snapshot. Whatever ends the backup, that is merged, and the next copies are right.
 */
import assert from "node:assert/strict";
import { awaitedLater } from "../../../../lib/std/background.ts";
import { decodeManifest, encodeManifest } from "../../../../lib/storage/backups/backup_manifest.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { FuseStorage } from "../../../lab/support/fuse_storage.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { IS_LONG, sampleOf } from "../../../support/walk_length.ts";
import { BackedUpSource, DISK } from "./backed_up_source.ts";

/** The short form kills with half a snapshot, or with a whole backup whose snapshot is not merged. */
const KILL_POINTS = IS_LONG
  ? ["backup.tracked", "snapshot.topped", "snapshot.taken", "backup.finished", "snapshot.switched"]
  : sampleOf(["snapshot.topped", "backup.finished"], 1);
/** A full backup then takes 45 s, which leaves time for a whole cycle. */
const FULL_BANDWIDTH_MIB = 3;
/** An increment of these takes as long at 1 MiB/s. */
const WRITES_FOR_A_CYCLE = 720;

Deno.test("a long backup lets its VM's replication go on, and its snapshot is always merged", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(3);
  const source = await BackedUpSource.start(sites);
  const { vm, desk } = source;
  const comparisons = source.comparisons;
  const restartDaemon = () => sites.withoutDaemon(1).then((down) => down[Symbol.asyncDispose]());

  await step("a throttled full backup reads from a snapshot", async () => {
    await source.setJob({ bandwidthMiB: FULL_BANDWIDTH_MIB });
    const backup = await source.beginSlowBackup();
    assert.ok(await source.hasSnapshot());
    assert.equal(await desk.must("virtx snapshot list db -o name"), "");
    const switchover = sites.hosts.daemon(1).json("POST", `/vms/${vm.uuid}/switchover`, { force: 1 });
    await assert.rejects(switchover, /it is being backed up/);
    await source.requireCycle({ isDuringBackup: true });
    assert.equal(await source.requireBackup(backup), "there is no backup to build on");
    assert.equal(await source.hasSnapshot(), false);
    assert.doesNotMatch(await desk.must(`cat ${await source.directoryOfLatest()}/*.xml`), /layer-/);
    await source.requireAllWell();
    assert.equal(source.comparisons, comparisons);
  });

  await step("after a kill of virtxd half-way, the snapshot is merged", async () => {
    const count = (await source.backups()).length;
    // A full copy is one process, which outlives virtxd here.
    await source.setJob({ flags: "--full-every 1", bandwidthMiB: FULL_BANDWIDTH_MIB });
    const { ended } = await source.beginSlowBackup();
    await source.requireCycle();
    await desk.must("virtx backup job delete slow");
    await restartDaemon();
    await ended;
    await source.requireMerged();
    assert.equal((await source.backups()).length, count);
    await source.requireAllWell();
  });

  await step("the replica has kept its bitmap, and no old ones are left", async () => {
    assert.equal(source.comparisons, 0);
    const nodes = await desk.must(
      `virsh qemu-monitor-command ${vm.uuid} '{"execute":"query-named-block-nodes"}'`,
    );
    const bitmaps = new Set(nodes.match(/"name":"virtxd-[^"]+"/g));
    assert.ok(bitmaps.size >= 2 && bitmaps.size <= 3, [...bitmaps].join());
  });

  for (const point of KILL_POINTS) {
    await step(`a kill of virtxd at ${point}`, async () => {
      await source.setJob();
      await source.writesEnough();
      await sites.killAt(1, point, () => desk.sh("virtx backup job run slow --wait"));
      // The job would begin again.
      await desk.must("virtx backup job delete slow");
      await source.requireAllWell();
    });
  }

  await step("an increment outlives its guest, and is compared with the snapshot when due", async () => {
    const file = `${await source.directoryOfLatest()}/backup.json`;
    const manifest = decodeManifest(new TextEncoder().encode(await desk.must(`cat ${file}`)));
    assert.ok(manifest && manifest !== "damaged");
    const disks = manifest.disks.map((disk) => ({ ...disk, uncompared: 29 }));
    await desk.must(`echo ${encodeManifest({ ...manifest, disks }).toBase64()} | base64 -d > ${file}`);
    await restartDaemon(); // it has cached the manifest
    await source.setJob();
    const backup = await source.beginSlowBackup();
    await vm.writesMore();
    await desk.must(`virsh destroy --graceful ${vm.uuid}`);
    assert.equal(await source.requireBackup(backup), "");
    assert.match(await desk.must(`cat ${await source.directoryOfLatest()}/backup.json`), /"uncompared": ?0/);
    await source.requireMerged();
    await vm.start();
    await source.requireAllWell();
  });

  if (IS_LONG) {
    await step("a short backup takes no snapshot", async () => {
      const { acting } = await sites.haltAt(1, "backup.begun", () => source.quickBackup());
      assert.equal(await source.hasSnapshot(), false);
      sites.hosts.daemon(1).process.kill("SIGCONT");
      assert.equal(await acting, "");
    });

    await step("the replica of a stopped VM stays current during its backup", async () => {
      await source.writesEnough(WRITES_FOR_A_CYCLE);
      const written = await vm.acknowledged();
      await desk.must("virtx vm stop db --force && virtx replica sync db");
      const ended = awaitedLater(desk.must("virtx backup job run slow --wait"));
      await desk.shows(source.whileMarked, /begun/);
      await source.nextCycle({ isDuringBackup: true });
      await ended;
      const image = `${await source.directoryOfLatest()}/disk0.qcow2`;
      await vm.checkImage(desk, image, written, written + 5_000);
      await desk.must(`qemu-img compare -U ${image} ${DISK}`);
      await vm.start();
      await source.requireAllWell();
    });
  }

  await step("a power cut", async () => {
    const { ended } = await source.beginSlowBackup();
    await desk.must("virtx backup job delete slow");
    await sites.powerCut(1).then((down) => down[Symbol.asyncDispose]());
    await ended;
    await source.requireMerged();
    await desk.shows("virtx vm get db --state -o 'template={state}'", /off|crashed|stopped/);
    await vm.start();
    await source.requireAllWell({ isTracked: false });
  });

  await step("a migration cancels it at its deadline, and the target merges", async () => {
    const count = (await source.backups()).length;
    await source.setJob({ flags: "--full-every 1" });
    const { ended } = await source.beginSlowBackup();
    await desk.must("virtx backup job delete slow && virtx vm migrate db --host virt3");
    vm.desk = sites.desk(3);
    await ended;
    assert.equal((await source.backups()).length, count);
    await source.requireAllWell();
  });

  await step("the overlay is merged while the backup's pool hangs", async () => {
    const at = "/vms/ds/nas";
    await desk.must(`mkdir /vms/nas ${at}`);
    // bindfs hides other hosts' locks, so it would fail the check of a new pool.
    for (const one of [desk, vm.desk]) await one.must(`mount --bind /vms/nas ${at}`);
    await vm.desk.must(`virtx storage add ${at} && umount --lazy ${at}`);
    await using nas = await FuseStorage.mount(vm.desk.host, { from: "/vms/nas", at });
    await source.setJob({ pool: at });
    const { ended } = await source.beginSlowBackup();
    await desk.shows("find /vms/nas -name '*.qcow2' -size +1M", /disk0/);
    await desk.must("virtx backup job delete slow");
    {
      using _hanging = nas.hang();
      await until("the merge", async () => !await source.hasSnapshot() || undefined, 120_000, 1_000);
      await vm.check();
    }
    await ended;
    await source.requireAllWell();
  });
});
