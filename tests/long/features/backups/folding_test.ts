// SPDX-License-Identifier: GPL-2.0-or-later
/** A compressed job that stays incremental, through kills, a full pool and a wrong increment. */
import assert from "node:assert/strict";
import type { Backup } from "../../../../lib/model/storage/backup.ts";
import {
  decodeManifest,
  encodeManifest,
  type Manifest,
} from "../../../../lib/storage/backups/backup_manifest.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { type Content, KnownVm } from "../../../lab/support/known_vm.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../../lab/support/test_lab.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

const POOL = "/vms/ds/small";
const KEPT = 2;
/** The short form kills only after the switch of files. A unit test stops at each point. */
const KILL_POINTS = IS_LONG
  ? ["merged", "named", "recorded", "replaced", "settled", "unlisted"]
  : ["replaced"];

Deno.test("a job stays incremental, and every kept backup has the data of its instant", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await lab.host(1).exec(["sh", "-c", `mkdir ${POOL} && mount -t tmpfs -o size=64m small ${POOL}`]);
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1), undefined, { second: "b.qcow2" });
  const { desk } = vm;
  const root = `${POOL}/.virtxd/backups/${vm.uuid}`;
  const moments = new Map<string, Content>();
  const listed = async (): Promise<Backup[]> =>
    (await cluster.daemon(1).json<{ items: Backup[] }>("GET", "/backups")).items;
  const nextBackup = async (): Promise<Backup> => {
    const made = await until("a new backup, and its retention", async () => {
      const all = await listed();
      const own = all.filter(({ job }) => job);
      // A suspect backup never takes the place of a good one.
      const good = own.filter(({ doubt }) => !doubt);
      const kept = new Set([...own.slice(-KEPT), ...good.slice(-KEPT)]);
      return own.length > kept.size ? undefined : all.find(({ name }) => !moments.has(name));
    }, 90_000);
    moments.set(made.name, vm.content);
    return made;
  };
  const runJob = async (): Promise<Backup> => {
    await vm.write(6);
    await desk.must("virtx backup job run all");
    return await nextBackup();
  };
  const requireFiles = async (backups: readonly Backup[]): Promise<void> => {
    for (const { name } of backups) {
      await vm.requireFiles(
        [0, 1].map((n) => `${root}/${name}/disk${n}.qcow2`),
        moments.get(name) ?? [],
        name,
      );
    }
  };
  // The images are so small that each expired backup is folded at once.
  const folded = (): Promise<void> =>
    desk.shows(
      `find ${root} /vms/ds/.virtxd -name expired -o -name '*.fold*' -o -name '*.stage' | wc -l`,
      /^0/,
    );
  const manifestOf = async (name: string): Promise<Manifest> => {
    const manifest = decodeManifest(
      new TextEncoder().encode(await desk.must(`cat ${root}/${name}/backup.json`)),
    );
    assert.ok(typeof manifest === "object");
    return manifest;
  };
  const skipToComparison = async (): Promise<void> => {
    const name = (await listed()).at(-1)?.name ?? "";
    const manifest = await manifestOf(name);
    const text = encodeManifest({
      ...manifest,
      disks: manifest.disks.map((disk) => ({ ...disk, uncompared: 29 })),
    });
    await desk.must(`echo ${text.toBase64()} | base64 -d > ${root}/${name}/backup.json`);
  };
  const whyFull = ({ disks }: Backup): string => disks.map(({ why }) => why).join();

  await desk.must(
    `virtx backup job set all --all --schedule '0 0 29 2 *' --pool ${POOL} --keep-last ${KEPT} --compress`,
  );

  await t.step("only the first backup is full, also across a snapshot", async () => {
    const first = await runJob();
    assert.match(await desk.must(`qemu-img check ${root}/${first.name}/disk0.qcow2`), /100.00% compressed/);
    await vm.must("snapshot create a");
    for (let run = 0; run < 2; run++) assert.equal(whyFull(await runJob()), ",");
    await folded();
    await requireFiles(await listed());
  });

  for (const point of KILL_POINTS) {
    await t.step(`a kill at ${point} loses nothing, and the fold is finished after it`, async () => {
      await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: `fold.${point}` } });
      assert.equal(whyFull(await runJob()), ",");
      await cluster.daemon(1).says("halted at a fault point");
      assert.match(await vm.must("backup verify"), /2 backups verified/);
      const kept = await listed();
      await cluster.killDaemon(1);
      await requireFiles(kept);
      await cluster.startDaemon(1);
      await folded();
      await requireFiles(kept);
    });
  }

  await t.step("a full pool fails a fold, and loses nothing", async () => {
    await vm.must("backup delete --all --yes");
    const { name } = await runJob();
    await runJob();
    await desk.sh(`cat /dev/zero > ${POOL}/filler`);
    const { stderr } = await desk.sh(vm.line(`backup delete ${name} --fold --yes`));
    assert.match(stderr, /free|space|full/);
    assert.match(await vm.must("backup verify"), /2 backups verified/);
    await desk.must(`rm ${POOL}/filler`);
    await vm.must(`backup delete ${name} --fold --yes`);
    assert.deepEqual((await listed()).map(({ disks }) => disks[0]?.parent), [""]);
    await requireFiles(await listed());
  });

  await t.step("the 30th increment is compared with the disk, also after a kill", async () => {
    await skipToComparison();
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "backup.referenced" } });
    await desk.must("virtx backup job run all");
    await cluster.daemon(1).says("halted at a fault point");
    await vm.write();
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    const made = await nextBackup();
    assert.equal(whyFull(made), ",");
    assert.deepEqual((await manifestOf(made.name)).disks.map(({ uncompared }) => uncompared), [0, 0]);
    await folded();
    await requireFiles([made]);
  });

  await t.step("writes that a bitmap has missed are found, repaired and reported", async () => {
    await vm.write(12);
    await vm.must("vm kill --yes");
    const { id } = await manifestOf((await listed()).at(-1)?.name ?? "");
    await desk.must(`qemu-img bitmap --clear ${(await vm.tops())[0]} virtxd-${id}`);
    await vm.must("vm start");
    await assert.rejects(requireFiles([await runJob()]));
    await skipToComparison();
    const made = await runJob();
    assert.match(whyFull(made), /^the increments of \S+ were found to differ from the disk,$/);
    await requireFiles([made]);
    assert.match(await vm.must("backup list"), /suspect/);
    await desk.shows("virtx problem list", /backup_suspect/);
    await runJob();
    await desk.shows("virtx problem list", /^(?![^]*\bbackup_)/);
    await folded();
    await requireFiles(await listed());
  });

  await t.step("--full-every counts folded backups too", async () => {
    await desk.must("virtx backup job set all --full-every 4");
    assert.equal(whyFull(await runJob()), ",its job has --full-every 4");
  });
});
