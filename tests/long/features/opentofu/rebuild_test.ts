// SPDX-License-Identifier: GPL-2.0-or-later
/** Real OpenTofu rebuilds running VMs on two hosts. */
import assert from "node:assert/strict";
import { agentPaths } from "../../../../lib/model/network_agent.ts";
import { exists } from "../../../../scripts/files.ts";
import type { LabHost } from "../../../../scripts/lab/host.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { workspaceOn } from "../../support/tofu_on_host.ts";

const site = (image: string, description = ""): string => `
resource "virtx_network" "lan" { name = "lan" }
resource "virtx_vm" "web" {
  count             = 3
  name              = "web\${count.index}"
  description       = "${description}"
  host              = count.index == 0 ? "virt1" : null
  state             = "running"
  force_after       = "1s"
  allow_replacement = true
  cpus { model = "maximum" }
  memory { size = "128MiB" }
  disk { image = "${image}" }
  disk {
    name = "data"
    size = "8MiB"
    keep = true
  }
  net { managed = virtx_network.lan.name }
  cloud_init { user = "me" }
}
resource "virtx_port_forward" "www" {
  name    = "www"
  network = virtx_network.lan.name
  ports   = 20080
  vm      = virtx_vm.web[0].name
}
output "addresses" { value = [for vm in virtx_vm.web : vm.addresses[0]] }`;

/** Writes to the data disk through its device, as a guest does. */
async function writeData(host: LabHost, uuid: string, byte: number): Promise<void> {
  const [, alias] =
    /<target dev='vdb'[^]*?<alias name='([^']+)'/.exec(await host.exec(["virsh", "dumpxml", uuid])) ?? [];
  for (const io of [`write -P ${byte} 0 64k`, "flush"]) {
    const command = `qemu-io -d /machine/peripheral/${alias}/virtio-backend "${io}"`;
    await host.exec(["virsh", "qemu-monitor-command", uuid, "--hmp", command]);
  }
}

async function requireData(host: LabHost, uuid: string, byte: number): Promise<void> {
  const disks = await host.exec(["virsh", "domblklist", uuid]);
  const file = /vdb +(\S+)/.exec(disks)?.[1] ?? assert.fail(disks);
  await host.exec(["qemu-io", "-rU", "-c", `read -P ${byte} 0 64k`, file]);
}

Deno.test("OpenTofu rebuilds three VMs from a new image", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  await using agents = new AsyncDisposableStack();
  for (const host of lab.lab.hosts) {
    agents.use(await HostProcess.spawn(host, ["virtxd", "--network-agent"], { log: "agent" }));
    const socket = await host.path(agentPaths().socket);
    await until(`the agent of ${host.name}`, async () => await exists(socket) || undefined, 60_000);
  }
  const desk = await CliHost.set(cluster, 2);
  const tofu = await workspaceOn(desk);
  await desk.must("qemu-img create -q -f qcow2 /vms/ds/os.qcow2 1M");
  await desk.must("virtx image add v1 /vms/ds/os.qcow2 && virtx image add v2 /vms/ds/os.qcow2");
  /** Each VM has a byte of its own for its data disk. */
  const forEachVm = async (
    work: (host: LabHost, uuid: string, byte: number) => Promise<void>,
  ): Promise<void> => {
    const state = await tofu.state();
    for (const index of [0, 1, 2]) {
      const { id, current_host: host } = state[`virtx_vm.web[${index}]`];
      await work(cluster.host(Number(host.at(-1))), id, index + 1);
    }
  };
  await tofu.write(site("v1"), "site.tf");
  await tofu.apply();
  const addresses = JSON.parse(await tofu.must("tofu output -json addresses"));

  await t.step("their data disks, addresses and forward stay", async () => {
    await desk.must("virtx snapshot create web1 before");
    await forEachVm(writeData);
    await tofu.write(site("v2"), "site.tf");
    assert.deepEqual(await tofu.apply(), [
      ...["create", "delete"].flatMap((verb) => [0, 1, 2].map((index) => `${verb} virtx_vm.web[${index}]`)),
      "update virtx_port_forward.www",
    ]);
    assert.deepEqual(JSON.parse(await tofu.must("tofu output -json addresses")), addresses);
    await forEachVm(requireData);
    const [forward] = JSON.parse(await desk.must("virtx network forward list -o json"));
    assert.deepEqual([forward.vm_name, forward.addresses[0]], ["web0", addresses[0]]);
    await tofu.assertNoChanges();
  });

  await t.step("a plan works while a host is down, but replaces none of its VMs", async () => {
    await cluster.host(1).crash();
    await desk.shows("virtx vm get web0 -o json", /host_away/);
    assert.match(await tofu.must("tofu plan -detailed-exitcode"), /Cannot compare vm "web0"/);
    await tofu.write(
      'resource "virtx_vm" "new" {\n name = "new"\n memory { size = "64MiB" }\n disk { size = "1MiB" }\n}',
      "new.tf",
    );
    assert.deepEqual(await tofu.apply(), ["create virtx_vm.new"]);
    assert.deepEqual(JSON.parse(await tofu.must("tofu output -json addresses")), addresses);
    await tofu.write(site("v2", "changed"), "site.tf");
    assert.match(await tofu.must("tofu plan"), /Cannot check the update of vm "web0"/);
    assert.match(await tofu.fails("tofu plan -replace 'virtx_vm.web[0]'"), /Cannot replace vm "web0"/);
  });
});
