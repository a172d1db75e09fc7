// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { FuseStorage } from "../lab/support/fuse_storage.ts";
import { KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { labDirectory } from "../../scripts/lab/state.ts";

const FAR = "/vms/ds/far";
const CREATE = "virtx vm create --cpu-model maximum --memory 64MiB -q";

Deno.test("a hung pool costs only what lies in it", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await lab.host(1).exec(["mkdir", "-p", "/vms/far", FAR]);
  await using pool = await FuseStorage.mount(lab.host(1), { from: "/vms/far", at: FAR });
  await using _second = await FuseStorage.mount(lab.host(2), { from: "/vms/far", at: FAR });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1)), { desk } = vm;
  const refusal = (line: string) => desk.must(`! ${line} 2>&1`);
  const backUp = async (to: string): Promise<string> => {
    await vm.write();
    const [name = ""] = /\d{8}-\d{6}/.exec(await vm.must(`vm backup --pool ${to}`)) ?? [];
    const directory = `${to === FAR ? FAR : "/vms/ds"}/.virtxd/backups/${vm.uuid}/${name}`;
    await vm.requireFiles([0, 1].map((n) => `${directory}/disk${n}.qcow2`), vm.content, name);
    return name;
  };
  for (const n of [1, 2]) {
    await desk.must(`${CREATE} --host virt${n} --name far${n} --disk ${FAR}/far${n}.qcow2,size=2MiB &&
      truncate -s 2M /vms/ds/base${n}.raw && qemu-img rebase -u -b /vms/ds/base${n}.raw -F raw ${FAR}/far${n}.qcow2`);
  }

  await t.step("staged backups have the guest's data, and stay incremental", async () => {
    await vm.write(40);
    for (let n = 0; n < 3; n++) await backUp(FAR);
    assert.deepEqual((await vm.backups()).map(({ disks }) => disks[0]?.parent !== ""), [false, true, true]);
  });

  await desk.shows("grep -rlE 'base[12].raw.*stamp' /vms/xml /vms/.virtxd | wc -l", /^2/);
  await vm.write();
  const failing = refusal(vm.line(`vm backup --full --pool ${FAR}`));
  // The last stage exists just before QEMU begins to copy.
  const stage = `${labDirectory(lab.name)}/vms/ds/.virtxd/backups/${vm.uuid}-1.stage`;
  await until("the stages", () => Deno.stat(stage).catch(() => undefined), 120_000, 5);
  {
    using _hung = pool.hang();
    const began = Date.now();
    await t.step("a backup to it fails, while the guest goes on writing", async () => {
      await vm.write(20);
      assert.match(await failing, /far.* (stopped answering|has not)/);
      const isOver = async () => !/running/.test(await vm.must("vm log")) || undefined;
      await until("the operation to fail", isOver, 120_000, 2_000);
      print(`The backup failed ${Date.now() - began} ms after its pool hung\n`);
      await vm.write();
      await vm.check("during the hang");
      assert.equal(await desk.must("find /vms/ds/.virtxd -name '*.stage'"), "");
    });
    await t.step("backups in other pools are made, listed and restored", async () => {
      const name = await backUp("/vms");
      assert.match(await vm.must("backup list 2>&1"), new RegExp(`far does not answer[^]*${name}`));
      assert.match(await refusal(vm.line("backup restore --name latest")), /has not answered/);
      await vm.must(`backup restore ${name} --name copy --host virt1`);
      await (await vm.copy("copy")).check("restored");
    });
    for (
      const line of [
        `truncate -s 2M /vms/ds/old.raw; ${CREATE} --host virt1 --name old --disk path=/vms/ds/old.raw,man=managed`,
        "virtx vm delete old --storage --yes && test ! -e /vms/ds/old.raw",
        "virtx trash restore old",
        "virtx vm clone old twin",
        "virtx image list",
        "virtx snapshot create known one && virtx snapshot delete known one --yes",
        "virtx vm kill known --yes && virtx vm start known",
      ]
    ) await t.step(line, async () => void await desk.must(line));
    await t.step("backing files of its images stay protected", async () => {
      for (const n of [1, 2]) {
        const line = `${CREATE} --host virt1 --name thief --disk path=/vms/ds/base${n}.raw`;
        assert.match(await refusal(line), n === 1 ? /backing file/ : /far2.qcow2/);
      }
    });
  }

  await t.step("when it answers again, the failed backup is removed and the next is right", async () => {
    await desk.shows(`ls ${FAR}/.virtxd/backups/${vm.uuid} | wc -l`, /^3/);
    await backUp(FAR);
  });
});
