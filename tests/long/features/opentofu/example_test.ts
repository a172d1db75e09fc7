// SPDX-License-Identifier: GPL-2.0-or-later
/** The manual's example with real OpenTofu, on two hosts with real guests. */
import assert from "node:assert/strict";
import { agentPaths } from "../../../../lib/model/network_agent.ts";
import { exists } from "../../../../scripts/files.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost, DESK } from "../../../lab/support/cli_host.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { installGuestImage } from "../../../lab/support/lab_daemon.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { fixture } from "../../../support/fixtures.ts";
import { TOFU_ENV, Workspace } from "../../../support/opentofu.ts";
import { tofuProgram } from "../../../../scripts/test/opentofu.ts";

const EXAMPLE = /```hcl\n([^`]+)/.exec(fixture("../../lib/docs/reference/opentofu.md"))?.[1] ?? "";

const MORE = (host: string) => `
data "virtx_pool" "fast" { name = "fast" }
resource "virtx_vm" "db" {
  name        = "db"
  host        = "${host}"
  state       = "running"
  force_after = "1s"
  memory { size = "64MiB" }
  disk { size = "1MiB" }
  ha { accept_no_watchdog = true }
}`;

Deno.test("the manual's OpenTofu example", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, { args: ["--ha-cold-start", "0s"] });
  await using helpers = new AsyncDisposableStack();
  for (const host of lab.lab.hosts) {
    helpers.use(await HostProcess.spawn(host, ["virtxd", "--network-agent"], { log: "agent" }));
    const socket = await host.path(agentPaths().socket);
    await until(`the agent of ${host.name}`, async () => await exists(socket) || undefined, HA_PATIENCE_MS);
  }
  await untilJoined(cluster);
  const desk = await CliHost.set(cluster, 2);
  await desk.host.install(await tofuProgram(), "/usr/local/bin/tofu");
  await installGuestImage(desk.host, `${DESK}/cloud.qcow2`);
  helpers.use(
    await HostProcess.spawn(desk.host, ["busybox", "httpd", "-f", "-p", "8099", "-h", DESK], {
      log: "mirror",
    }),
  );
  await desk.must("chmod +x /usr/local/bin/tofu && ssh-keygen -q -t ed25519 -N '' -f key");
  const variables = {
    image_url: `http://${desk.host.address}:8099/cloud.qcow2`,
    image_sha512: (await desk.must("sha512sum cloud.qcow2")).split(" ")[0],
    ssh_key: (await desk.must("cat key.pub")).trim(),
  };
  const environment = Object.entries(TOFU_ENV).map(([name, value]) => `${name}=${value}`).join(" ");
  const tofu = new Workspace((line) => desk.sh(`export ${environment}\n${line}`, 600_000));
  await tofu.write(JSON.stringify(variables), "terraform.tfvars.json");
  const listed = async (kind: string) => JSON.parse(await desk.must(`virtx ${kind} list -o json`));

  await step("it creates three running VMs, and prints their addresses", async () => {
    await tofu.init(EXAMPLE);
    assert.equal((await tofu.apply()).length, 7);
    const { addresses } = JSON.parse(await desk.must("virtx network get shop -o json"));
    assert.deepEqual(
      JSON.parse(await tofu.must("tofu output -json addresses")),
      Object.fromEntries(
        addresses.map((nic: { name: string; addresses: string[] }) => [nic.name, nic.addresses]),
      ),
    );
    assert.equal(addresses.length, 3);
    assert.equal(await desk.must("virtx vm list -l state=running,tier=web -o name"), "web1\nweb2\nweb3\n");
    assert.equal((await listed("network forward"))[0].vm_name, "web1");
    await tofu.assertNoChanges();
  });

  await step("a migration and a live snapshot are no drift", async () => {
    const from = (await tofu.state())["virtx_vm.web[0]"].current_host;
    const to = from === "virt1" ? "virt2" : "virt1";
    await desk.must(`virtx vm migrate web1 --host ${to} && virtx snapshot create web2 before`);
    await cluster.settled();
    assert.deepEqual(await tofu.apply(), []);
    assert.equal((await tofu.state())["virtx_vm.web[0]"].current_host, to);
  });

  await step("a failover is no drift, and the VMs of a host that is away stay in the state", async () => {
    await desk.must("virtx vm migrate web1 --host virt1 || true; virtx vm kill web1 web2 web3 --yes");
    await tofu.write(EXAMPLE.replace('"running"', '"stopped"'));
    for (const host of lab.lab.hosts) {
      await host.exec(["sh", "-c", "mkdir -p /vms/ds/fast && mount -t tmpfs fast /vms/ds/fast"]);
    }
    await desk.shows("virtx storage list", /ds\/fast/);
    await tofu.write(MORE("virt1"), "more.tf");
    await tofu.apply();
    const { "virtx_vm.db": db, "data.virtx_pool.fast": pool } = await tofu.state();
    assert.equal(pool.path, "/vms/ds/fast");
    await untilShown(cluster, 2, db.id, { state: "running", host: cluster.uuid(1) });
    await tofu.write(MORE("virt2"), "more.tf");
    assert.match(await tofu.fails("tofu plan"), /host cannot be changed in place: it stays on virt1/);
    await tofu.write(MORE("virt1"), "more.tf");

    await cluster.killDaemon(1);
    const [, place = ""] = /^s (\S+)/m.exec(await lab.host(1).exec(["sanlock", "client", "gets"])) ?? [];
    await lab.host(1).exec(["sanlock", "client", "rem_lockspace", "-s", place], {
      timeoutMs: HA_PATIENCE_MS,
    });
    await untilShown(cluster, 2, db.id, { state: "running", host: cluster.uuid(2) });
    assert.deepEqual(await tofu.apply(), []);
    const state = await tofu.state();
    assert.equal(state["virtx_vm.db"].current_host, "virt2");
    assert.equal(state["virtx_vm.web[0]"].current_host, "virt1");
    await cluster.startDaemon(1);
    await cluster.settled();
  });

  await step("destroy leaves only the trash", async () => {
    await tofu.must("tofu destroy -auto-approve");
    for (const kind of ["vm", "network", "firewall", "image"]) assert.deepEqual(await listed(kind), [], kind);
    assert.equal((await listed("trash")).length, 4);
  });
});
