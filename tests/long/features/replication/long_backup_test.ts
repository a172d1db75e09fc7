// SPDX-License-Identifier: GPL-2.0-or-later
/** libvirt runs one backup job per guest, which backups and replication cycles both need. */
import assert from "node:assert/strict";
import { awaitedLater } from "../../../../lib/std/background.ts";
import { decodeManifest, encodeManifest } from "../../../../lib/storage/backups/backup_manifest.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { BackedUpSource, DISK } from "./backed_up_source.ts";

const POOL = "/vms/ds/backups";

Deno.test("a long backup lets its VM's replication go on", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(2, {
    async beforeStart(host) {
      await host.exec(["sh", "-c", `mkdir -p /var/lib/pool ${POOL} && mount --bind /var/lib/pool ${POOL}`]);
    },
  });
  const source = await BackedUpSource.start(sites, { pool: POOL });
  const { vm, desk } = source;
  const comparisons = source.comparisons;
  /** Requires a cycle while the backup runs. Returns why the backup is full. */
  const backUpBesideCycle = async (): Promise<string> => {
    const backup = await source.beginSlowBackup();
    assert.ok(await source.hasSnapshot());
    await source.requireCycle({ isDuringBackup: true });
    return await source.requireBackup(backup);
  };

  await step("a throttled full backup reads from a snapshot", async () => {
    assert.equal(await backUpBesideCycle(), "there is no backup to build on");
    assert.equal(await source.hasSnapshot(), false);
    assert.doesNotMatch(await desk.must(`cat ${await source.directoryOfLatest()}/*.xml`), /layer-/);
    await source.requireAllWell();
  });

  await step(
    "a throttled increment does too, and is compared with that snapshot when it is due",
    async () => {
      const file = `${await source.directoryOfLatest()}/backup.json`;
      const manifest = decodeManifest(new TextEncoder().encode(await desk.must(`cat ${file}`)));
      assert.ok(manifest && manifest !== "damaged");
      const due = encodeManifest({
        ...manifest,
        disks: manifest.disks.map((disk) => ({ ...disk, uncompared: 29 })),
      });
      await desk.must(`echo ${due.toBase64()} | base64 -d > ${file}`);
      assert.equal(source.comparisons, comparisons);
      await sites.withoutDaemon(1).then((down) => down[Symbol.asyncDispose]()); // it has cached the manifest
      assert.equal(await backUpBesideCycle(), "");
      assert.match(
        await desk.must(`cat ${await source.directoryOfLatest()}/backup.json`),
        /"uncompared": ?0/,
      );
      await source.requireAllWell();
    },
  );

  await step("after a kill of virtxd half-way, the snapshot is merged", async () => {
    const count = (await source.backups()).length;
    // A full copy is one process, which outlives virtxd here.
    await source.setJob("--full-every 1");
    const { ended } = await source.beginSlowBackup();
    await source.requireCycle();
    await desk.must("virtx backup job delete slow");
    assert.equal(source.comparisons, 0);
    await sites.withoutDaemon(1).then((down) => down[Symbol.asyncDispose]());
    await ended;
    await source.requireMerged();
    assert.equal((await source.backups()).length, count);
    await source.requireAllWell();
    await source.setJob();
  });

  await step("the replica has kept its bitmap, and no old ones are left", async () => {
    assert.equal(source.comparisons, 0);
    const nodes = await desk.must(
      `virsh qemu-monitor-command ${vm.uuid} '{"execute":"query-named-block-nodes"}'`,
    );
    const bitmaps = new Set(nodes.match(/"name":"virtxd-[^"]+"/g));
    assert.ok(bitmaps.size >= 2 && bitmaps.size <= 3, [...bitmaps].join());
  });

  await step("a short backup takes no snapshot", async () => {
    const { acting } = await sites.haltAt(1, "backup.begun", () => source.quickBackup());
    assert.equal(await source.hasSnapshot(), false);
    sites.hosts.daemon(1).process.kill("SIGCONT");
    assert.equal(await acting, "");
  });

  await step("the replica of a stopped VM stays current during its backup", async () => {
    await source.writesEnough();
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
});
