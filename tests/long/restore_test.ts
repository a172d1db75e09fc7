// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { seededRandom } from "../support/virtual_time.ts";

const CREATE = "virtx vm create --cpu-model maximum --memory 128MiB -q";
const LOCAL = "/vms/ds/local";

Deno.test("restores on bad days", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await lab.host(2).exec([
    "sh",
    "-ec",
    `mkdir -p /var/lib/pool ${LOCAL}; mount --bind /var/lib/pool ${LOCAL}`,
  ]);
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1)),
    one = vm.desk,
    two = await CliHost.set(cluster, 2);
  const uuidOf = async (name: string): Promise<string> =>
    (await one.must(`virtx vm get ${name} -o 'template={uuid}'`)).trim();

  await t.step("a lost overlay, and one disk alone", async () => {
    await vm.write();
    await vm.must("snapshot create one");
    await vm.write();
    await vm.must("vm backup");
    await vm.must("vm kill --yes");
    await one.must(`rm ${(await vm.tops())[0]}`);
    await vm.must("backup restore --disk a.qcow2 --yes");
    await vm.must("vm start");
    await vm.check("restored");
    await vm.must("snapshot delete one --yes");
    await vm.snapshots();
  });

  await t.step("a host dies with its local pool", async () => {
    for (const name of ["listed", "dropped"]) {
      await two.must(`${CREATE} --name ${name} --host virt2 --disk ${LOCAL}/${name}.qcow2,size=2MiB &&
        qemu-io -c 'write -P 7 0 1M' ${LOCAL}/${name}.qcow2 && virtx vm start ${name} && virtx vm backup ${name}`);
    }
    const uuids = [await uuidOf("listed"), await uuidOf("dropped")];
    await lab.host(2).crash();
    await one.shows("sleep 2; virtx vm list", /listed .*unknown/);
    for (const uuid of uuids) {
      assert.match(await one.must(`! virtx backup restore ${uuid} --yes 2>&1`), /virtx vm register/);
      await one.must(`set -e; virtx vm register ${uuid} --host virt1 --yes
        virtx backup restore ${uuid} --pool /vms --yes; virtx vm start ${uuid}
        qemu-io -rU -c 'read -P 7 0 1M' $(virsh domblklist ${uuid} | grep -o '/vms/.*')`);
      if (uuid === uuids[0]) await one.must("virtx host remove virt2 --force --yes");
    }
  });
});
