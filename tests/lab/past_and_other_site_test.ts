// SPDX-License-Identifier: GPL-2.0-or-later
/** Getting data back beside a running guest, and at a site that lacks its networks. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { KnownVm } from "./support/known_vm.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("a running VM's past is read without a trace in its files", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1), undefined, { second: "b.qcow2" });
  const { desk } = vm;
  const other = Object.assign(await vm.copy(vm.name), { at: 2 }).desk;
  /** How many bitmaps the guest has, in all layers. */
  const liveBitmaps = async (): Promise<number> => {
    const nodes = await desk.must(`virsh qemu-monitor-command ${vm.uuid} query-named-block-nodes`);
    return new Set(nodes.match(/virtxd-[\w-]{36,}/g)).size;
  };

  await step("a snapshot is cloned while the guest keeps writing", async () => {
    await vm.write();
    await vm.must("snapshot create older");
    await vm.write();
    const then = vm.content;
    await vm.must("snapshot create then");
    await vm.write();
    await other.must(vm.line("vm clone past --snapshot then"));
    await (await vm.copy("past", then)).check("the clone");
    await vm.write();
    await vm.check("the original");
    assert.deepEqual(await vm.snapshots(), ["older", "then"]);
  });

  await step("the guest loses its bitmaps with its last backup, whichever host deletes that", async () => {
    await vm.must("vm backup");
    assert.equal(await liveBitmaps(), 2);
    await other.must(vm.line("backup delete --all --yes"));
    await desk.shows(
      `virsh qemu-monitor-command ${vm.uuid} query-named-block-nodes | grep -c '"virtxd-'`,
      /^0/,
    );
  });

  await step("backup untrack lets virsh revert again", async () => {
    for (const name of ["older", "then"]) await vm.must(`snapshot delete ${name} --yes`);
    await vm.must("vm backup");
    // QEMU stores the bitmaps when it ends.
    await vm.must("vm kill --yes");
    await vm.must("vm start");
    await other.must(vm.line("backup untrack"));
    assert.equal(await liveBitmaps(), 0);
    await desk.must(`virsh snapshot-create-as ${vm.uuid} clean && virsh snapshot-revert ${vm.uuid} clean &&
      virsh snapshot-delete ${vm.uuid} clean`);
  });

  await step("a file that the guest leaves behind has no bitmap", async () => {
    await vm.must("vm kill --yes");
    await vm.must("vm update --disk path=/vms/ds/known/b.qcow2,management=unmanaged,provisioning=none");
    await vm.must("vm start");
    await vm.must("vm backup");
    await vm.must("vm move-disk b.qcow2 /vms/ds/known/c.qcow2");
    await vm.must("vm kill --yes");
    const info = (file: string): Promise<string> => desk.must(`qemu-img info /vms/ds/known/${file}`);
    assert.match(await info("a.qcow2"), /virtxd-/);
    assert.doesNotMatch(await info("b.qcow2"), /virtxd-/);
  });

  await step("a restore does without the VM's networks in isolation, and maps them otherwise", async () => {
    await desk.must(`set -e; virtx network create lan --subnet 198.51.100.0/24 && virtx firewall create web
      virtx vm update known --net managed=lan,firewall=web --net bridge=gone,vlan=20 --network-boot first`);
    const macs = (await desk.must(`virsh domiflist ${vm.uuid}`)).match(/(\w\w:){5}\w\w/g) ?? [];
    await desk.must(`set -e; virtx vm backup known && virtx vm delete known --storage --yes
      virtx network delete lan --yes && virtx firewall delete web --yes`);
    const nics = async (name: string): Promise<readonly string[]> => {
      const { uuid } = await vm.copy(name);
      const listed = await desk.must(`virsh domiflist ${uuid}`);
      return [...listed.matchAll(/bridge +(\S+) +\S+ +(\S+)/g)].map(([, bridge, mac]) => `${bridge} ${mac}`);
    };
    const refused = await desk.sh(vm.line("backup restore --host virt1"));
    assert.match(refused.stderr, /--net from=lan,bridge=NAME[^]*no managed network "lan"/);

    const said = await desk.must(vm.line("backup restore --name check --isolated --start --host virt1 2>&1"));
    assert.match(said, /NIC on lan is left out[^]*NIC on bridge=gone,vlan=20 is left out/);
    assert.match(await desk.must("virtx vm get check"), /running[^]*Isolated/);
    assert.deepEqual(await nics("check"), []);

    await vm.must("backup restore --host virt1 --net from=lan,bridge=br0 --yes");
    assert.deepEqual(await nics("known"), [`br0 ${macs[0]}`, `gone ${macs[1]}`]);
    await vm.must("backup restore --yes --restart --net from=gone,bridge=br0,vlan=0");
    assert.deepEqual(await nics("known"), [`br0 ${macs[0]}`, `br0 ${macs[1]}`]);
  });
});
