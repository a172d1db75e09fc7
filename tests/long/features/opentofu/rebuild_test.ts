// SPDX-License-Identifier: GPL-2.0-or-later
/** Real OpenTofu rebuilds real guests on two hosts. */
import assert from "node:assert/strict";
import { agentPaths } from "../../../../lib/model/network_agent.ts";
import { exists } from "../../../../scripts/files.ts";
import { GuestConsole } from "../../../../scripts/lab/guest_console.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { installGuestImage } from "../../../lab/support/lab_daemon.ts";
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
  await installGuestImage(desk.host, "/vms/ds/os.qcow2");
  await desk.must("virtx image add v1 /vms/ds/os.qcow2 && virtx image add v2 /vms/ds/os.qcow2");
  const inGuest = async (index: number, line: string): Promise<string> => {
    const { id, current_host: host } = (await tofu.state())[`virtx_vm.web[${index}]`];
    await using terminal = await GuestConsole.open(cluster.host(Number(host.at(-1))), id);
    await terminal.up();
    await terminal.send(`run ${line}`);
    return (await terminal.expect(/guest ran: (.*)\./))[1]?.trim() ?? "";
  };
  await tofu.write(site("v1"), "site.tf");
  await tofu.apply();
  const addresses = JSON.parse(await tofu.must("tofu output -json addresses"));

  await t.step("their data disks, addresses and forward stay", async () => {
    await desk.must("virtx snapshot create web1 before");
    for (const index of [0, 1, 2]) await inGuest(index, `echo data${index} > /dev/vdb; sync; echo ok`);
    await tofu.write(site("v2"), "site.tf");
    assert.deepEqual(await tofu.apply(), [
      ...["create", "delete"].flatMap((verb) => [0, 1, 2].map((index) => `${verb} virtx_vm.web[${index}]`)),
      "update virtx_port_forward.www",
    ]);
    assert.deepEqual(JSON.parse(await tofu.must("tofu output -json addresses")), addresses);
    for (const index of [0, 1, 2]) assert.equal(await inGuest(index, "head -n 1 /dev/vdb"), `data${index}`);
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
