// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { FuseStorage } from "../../../lab/support/fuse_storage.ts";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { seededRandom } from "../../../support/virtual_time.ts";

Deno.test("backups of a running VM on storage that fails", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1)), other = await CliHost.set(cluster, 2);
  const root = `/vms/ds/.virtxd/backups/${vm.uuid}`;
  const refusal = (line: string) => vm.desk.must(`! ${vm.line(line)} 2>&1`);
  for (let n = 0; n < 2; n++) await vm.write().then(() => vm.must("vm backup"));
  const [base, child] = (await vm.backups()).map(({ name }) => name);

  await t.step("a zeroed sector stops a restore, alerts every host, and ends the chain", async () => {
    assert.match(await other.must("virtx backup verify"), /2 backups verified/);
    await vm.desk.must(`dd if=/dev/zero of=${root}/${base}/disk0.qcow2 seek=384 count=1 conv=notrunc`);
    assert.match(await refusal("backup restore --name copy --host virt1"), /checksum mismatch/);
    const lost = new RegExp(`${base},\\s+${child}`);
    assert.match(await refusal("backup verify"), lost);
    assert.match(await vm.must("vm backup"), /a.qcow2 in full: disk0.qcow2 .* is damaged/);
    await other.shows("virtx cluster status 2>&1", lost);
  });

  await t.step("a hung pool is no damage, and does not stop backups to another", async () => {
    await vm.desk.must("mkdir /vms/far /vms/ds/far");
    // bindfs hides other hosts' locks, so it would fail the check of a new pool.
    for (const n of [1, 2]) await lab.host(n).exec(["mount", "--bind", "/vms/far", "/vms/ds/far"]);
    await vm.desk.must("virtx storage add /vms/ds/far");
    await lab.host(1).exec(["umount", "--lazy", "/vms/ds/far"]);
    await using pool = await FuseStorage.mount(lab.host(1), { from: "/vms/far", at: "/vms/ds/far" });
    const [name] = /\d{8}-\d{6}/.exec(await vm.must("vm backup --pool /vms/ds/far")) ?? [];
    {
      using _hung = pool.hang();
      assert.match(await refusal(`backup verify --backup ${name}`), /has not answered/);
      await vm.must("vm backup");
    }
    await vm.desk.shows(vm.line(`backup verify --backup ${name}`), /1 backup verified/);
  });

  await t.step("backups with unreadable manifests are listed and deleted", async () => {
    await vm.desk.must(`truncate -s 9 ${root}/*/backup.json`);
    assert.match(await vm.must("backup list -o json"), /backup.json of backup .* is damaged/);
    await vm.must("backup delete --all --yes");
    await vm.desk.must(`test ! -e ${root}`);
  });
});
