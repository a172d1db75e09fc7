// SPDX-License-Identifier: GPL-2.0-or-later
/** Chains with backups of a running and a stopped VM whose disk grows, also beside the previous release. */
import assert from "node:assert/strict";
import { type Content, KnownVm } from "../../../lab/support/known_vm.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { useUnprivilegedQemu } from "../../support/unprivileged_qemu.ts";
import { versionBefore } from "../../support/version_before.ts";

Deno.test("a chain goes on through stops and growth, and each backup has the data of its instant", async (t) => {
  const step = dependentSteps(t);
  const executable = await versionBefore();
  await using lab = await TestLab.up({ hosts: 1 });
  await useUnprivilegedQemu(lab.host(1));
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1), undefined, { second: "b.qcow2" });
  const root = `/vms/ds/.virtxd/backups/${vm.uuid}`;
  const moments = new Map<string, Content>();
  const requireSaved = (name: string) =>
    vm.requireFiles([0, 1].map((n) => `${root}/${name}/disk${n}.qcow2`), moments.get(name) ?? [], name);
  /** Returns why each disk was copied in full. */
  const backUp = async (flags = "--incremental"): Promise<string> => {
    await vm.must(`vm backup ${flags}`);
    const { name = "", disks = [] } = (await vm.backups()).at(-1) ?? {};
    moments.set(name, vm.content);
    await requireSaved(name);
    return disks.map(({ why }) => why).join("|");
  };
  const stop = () => vm.must("vm kill --yes");
  const start = () => vm.must("vm start");
  const crash = async () => {
    await vm.desk.must(`kill -9 $(cat /run/libvirt/qemu/${vm.uuid}.pid)`);
    await vm.desk.shows(`virsh domstate ${vm.uuid}`, /shut off/);
  };

  await step("backups of the guest and of the stopped VM build on each other", async () => {
    await vm.write(40);
    await stop();
    assert.match(await backUp(), /no backup to build on/);
    await vm.grow(0);
    await start();
    await vm.write();
    assert.equal(await backUp("--compress --incremental"), "|");
    await vm.grow(1);
    await vm.write();
    await vm.must("snapshot create a");
    await vm.write();
    assert.equal(await backUp(), "|");
    await vm.write();
    await vm.must("snapshot create b");
    await vm.grow(0);
    await vm.write();
    await stop();
    assert.equal(await backUp("--compress --incremental"), "|");
    await start();
    await vm.write();
    await vm.must("snapshot delete b --yes");
    await vm.snapshots();
    assert.equal(await backUp(), "|");
  });

  await step("the previous release reads, continues and folds that chain", async () => {
    await vm.grow(1);
    await vm.write();
    await stop();
    assert.equal(await backUp(), "|");
    await cluster.startDaemon(1, { executable });
    await start();
    await vm.write();
    assert.equal(await backUp(), "|");
    const names = [...moments.keys()];
    for (const name of [names[2], names[0], names[3]]) {
      await vm.must(`backup delete ${name} --fold --yes`);
      moments.delete(name ?? "");
    }
    await vm.must("backup verify");
    for (const name of moments.keys()) await requireSaved(name);
    await vm.write();
    await stop();
    await cluster.startDaemon(1);
    assert.equal(await backUp(), "|");
  });

  await step("a kill or a start during the backup of the stopped VM leaves the chain whole", async () => {
    for (const point of ["begun", "copied"]) {
      await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: `backup.${point}` } });
      await vm.must("vm backup --incremental --no-wait");
      await cluster.daemon(1).says("halted at a fault point");
      if (point === "begun") {
        await vm.desk.must(`virsh start ${vm.uuid}`);
        await vm.write();
      }
      await cluster.killDaemon(1);
      await cluster.startDaemon(1);
      await vm.desk.shows(`virsh dumpxml --inactive ${vm.uuid} | grep -c virtxd-backup`, /^0/);
      if (point === "begun") await stop();
    }
    assert.equal(await backUp(), "|");
    for (const top of await vm.tops()) {
      assert.equal((await vm.desk.must(`qemu-img info ${top}`)).match(/name: virtxd-/g)?.length, 1);
    }
  });

  await step(
    "a guest's disk is copied in full if it has grown above a snapshot, or after a crash",
    async () => {
      await start();
      await vm.must("snapshot create c");
      await vm.grow(0);
      await vm.write();
      assert.equal(await backUp(), "it has grown since a snapshot|");
      await stop();
      await start();
      await vm.write();
      await crash();
      await vm.desk.shows(`${vm.line("vm start")} && echo started`, /started/);
      await vm.grow(0);
      assert.match(await backUp(), /is lost.*\|.*is lost/);
    },
  );
});
