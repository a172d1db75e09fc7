// SPDX-License-Identifier: GPL-2.0-or-later
/** Backups of a VM that migrates, restarts and crashes, compared with what it had at their instants. */
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { BLOCK_BYTES, type Content, KnownVm } from "../../../lab/support/known_vm.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { Lun } from "../../../lab/support/lun.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

/** The short form has one backup after each kind of event. */
const INCREMENTS = IS_LONG ? 10 : 4;
/** Before this increment a snapshot is taken, instead of another event. */
const SNAPSHOT_ROUND = IS_LONG ? 5 : 2;
/** sparse_backup_test.ts kills at "begun". */
const KILL_POINTS = IS_LONG ? ["marked", "begun", "copied", "finished"] : ["marked", "copied", "finished"];

Deno.test("each backup has the data of its instant", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1));
  const root = `/vms/ds/.virtxd/backups/${vm.uuid}`;
  const moments = new Map<string, Content>();
  let atSnapshot = vm.content;
  /** Returns why the copy of the qcow2 disk is complete. Empty if it only has the changes. */
  const backUp = async () => {
    await vm.must("vm backup");
    const { name = "", disks = [] } = (await vm.backups()).at(-1) ?? {};
    moments.set(name, vm.content);
    await vm.requireFiles([0, 1].map((n) => `${root}/${name}/disk${n}.qcow2`), vm.content, name);
    return disks[0]?.why ?? "?";
  };
  const restart = () => vm.desk.must(`${vm.line("vm kill --yes")} && ${vm.line("vm start")}`);
  const haltAt = async (point: string) => {
    await cluster.startDaemon(vm.at, { env: { VIRTX_TEST_STOP_AT: point } });
    await vm.must("vm backup --no-wait");
    await cluster.daemon(vm.at).says("halted at a fault point");
  };

  await step("backups only have the changes, whatever comes between them", async () => {
    await vm.write(20);
    assert.match(await backUp(), /no backup to build on/);
    const between = [restart, () => cluster.startDaemon(vm.at), () => Promise.resolve(), () => vm.migrate()];
    for (let n = 0; n < INCREMENTS; n++) {
      await vm.write();
      if (n === SNAPSHOT_ROUND) atSnapshot = vm.content;
      await (n === SNAPSHOT_ROUND ? vm.must("snapshot create a") : between[n % between.length]?.());
      await vm.write();
      assert.equal(await backUp(), "", `backup ${n}`);
      assert.ok(await vm.ownBytes(`$(ls -d ${root}/* | tail -n 1)/disk0.qcow2`) <= 6 * BLOCK_BYTES);
    }
  });

  await step(
    "after a crash, a revert or a lost file the next one is complete, and says why",
    async () => {
      await vm.write();
      await vm.must("snapshot revert a --yes");
      vm.content = atSnapshot;
      assert.match(await backUp(), /reverted|is lost/);
      await vm.write();
      await vm.must("snapshot delete a --yes");
      assert.equal(await backUp(), "", "a merge keeps the bitmap");
      await vm.write();
      await vm.desk.must(`kill -9 $(cat /run/libvirt/qemu/${vm.uuid}.pid)`);
      await vm.desk.shows(`${vm.line("vm start")} && echo started`, /started/);
      assert.match(await backUp(), /is lost/);
      const lost = [...moments.keys()].at(-1) ?? "";
      moments.delete(lost);
      await vm.desk.must(`rm ${root}/${lost}/disk0.qcow2`);
      assert.match(await backUp(), /missing or damaged/);
      assert.match(await vm.must("backup list"), /damaged/);
      await vm.must(`backup delete ${lost} --yes`);
    },
  );

  for (const point of KILL_POINTS) {
    await step(`a kill at ${point} leaves nothing half done, and the chain goes on`, async () => {
      await vm.write();
      await haltAt(`backup.${point}`);
      if (point === "finished") moments.set((await vm.backups()).at(-1)?.name ?? "", vm.content);
      await vm.write();
      await cluster.killDaemon(vm.at);
      await cluster.startDaemon(vm.at);
      await vm.desk.shows(`ls ${root} | wc -l`, new RegExp(`^${moments.size}$`, "m"));
      await vm.migrate();
      assert.equal(await backUp(), "");
    });
  }

  await step("they are restored block by block, as a new VM and over HTTP", async () => {
    const all = [...moments];
    // The end of a chain through a snapshot, and the end of one through the kills.
    const chosen = all.filter((_, at) => IS_LONG || [INCREMENTS, all.length - 1].includes(at));
    for (const [name, content] of chosen) {
      await vm.must(`backup restore ${name} --name copy --host virt${vm.at}`);
      const copy = await vm.copy("copy", content);
      await copy.check(name);
      await copy.must("vm delete --storage --now --yes");
      await vm.must(`backup download ${name}.d ${name}`);
      await vm.requireFiles([0, 1].map((n) => `${name}.d/disk${n}.raw`), content, name);
    }
  });
});

Deno.test("the LUN of a running guest is backed up, and comes back as a file", async () => {
  await using lun = await Lun.create(8, "naa.600140500000000000000000000000b0");
  await using lab = await TestLab.up({ hosts: 1 });
  const args = ["--block-devices", "/dev/mapper/*"];
  await using cluster = await LabCluster.start(lab, { args });
  const desk = await CliHost.set(cluster);
  await lun.fill();
  await lun.map(desk.host, "/dev/mapper/data");
  await lun.assign(cluster, 1);
  await desk.must(
    "virtx vm create --name db --cpu-model maximum --memory 64MiB --disk path=/dev/mapper/data --start",
  );
  assert.match((await desk.sh("virtx snapshot create db a")).stderr, /is not a file/);
  for (const point of IS_LONG ? ["marked", "begun", "copied"] : ["begun"]) {
    await cluster.startDaemon(1, { args, env: { VIRTX_TEST_STOP_AT: `backup.${point}` } });
    await desk.must("virtx vm backup db --no-wait");
    await cluster.daemon(1).says("halted at a fault point");
    await cluster.killDaemon(1);
    await cluster.startDaemon(1, { args });
    await desk.shows("find /vms/ds/.virtxd/backups -type f | wc -l", /^0/);
  }
  await desk.shows("virtx vm backup db && echo done", /done/);
  await desk.must("virtx backup restore db --name copy");
  await desk.must("qemu-img compare -U /dev/mapper/data /vms/ds/copy/*");
});
