// SPDX-License-Identifier: GPL-2.0-or-later
/** The resources that need more than one daemon: a second cluster, or Ceph. */
import assert from "node:assert/strict";
import { Ceph, RBD } from "../../../../scripts/lab/ceph.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { workspaceOn } from "../../support/tofu_on_host.ts";

Deno.test("OpenTofu manages a replication", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const desk = sites.desk(1);
  const tofu = await workspaceOn(desk);
  const site = (name: string, replicated = "virtx_vm.web.name") => `
    resource "virtx_vm" "web" {
      name = "${name}"
      memory { size = "64MiB" }
      disk { size = "1MiB" }
      net { bridge = "br0" }
    }
    resource "virtx_replication" "web" {
      name     = ${replicated}
      remote   = "b"
      every    = 3600
      networks = { br0 = "network:default" }
    }`;

  await step("it is created with its VM, and drift is undone", async () => {
    await tofu.write(site("web"), "site.tf");
    assert.deepEqual(await tofu.apply(), ["create virtx_replication.web", "create virtx_vm.web"]);
    await sites.until(1, "web", ({ synced }) => synced > 0);
    await tofu.assertNoChanges();
    await desk.must("virtx vm replicate web --every 1d");
    assert.deepEqual(await tofu.apply(), ["update virtx_replication.web"]);
    assert.equal((await sites.replica(1, "web"))?.every, 3600);
  });

  await step("a VM at the remote stays in the state, and is neither created again nor changed", async () => {
    await desk.must("virtx vm replicate web --net none && virtx vm switchover web --yes");
    assert.match(await tofu.must("tofu plan -detailed-exitcode"), /is at remote "b"/);
    assert.deepEqual(await tofu.apply(), []);
    assert.match(await tofu.fails("tofu destroy -auto-approve"), /is at remote "b"/);
    await tofu.write(site("other"), "site.tf");
    assert.match(await tofu.fails("tofu plan"), /is at remote "b"/);
    await tofu.write(site("web"), "site.tf");
    await sites.desk(2).must("virtx replica sync web && virtx vm switchover web --yes");
    assert.deepEqual(await tofu.apply(), ["update virtx_replication.web"]);
  });

  await step("it follows its VM through a rename, and never passes to another", async () => {
    await tofu.write(site("www"), "site.tf");
    assert.deepEqual(await tofu.apply(), ["update virtx_replication.web", "update virtx_vm.web"]);
    const state = await tofu.state();
    assert.equal(state["virtx_replication.web"].vm_uuid, state["virtx_vm.web"].id);
    await desk.must("virtx vm update www --name by-hand");
    assert.deepEqual(await tofu.apply(), ["update virtx_vm.web"]);
    await tofu.write(site("www", '"other"'), "site.tf");
    assert.match(await tofu.fails("tofu plan"), /name must follow its VM, "www"/);
    await tofu.write(site("www"), "site.tf");
  });

  await step("it is replaced with its VM, if it allows that", async () => {
    assert.match(await tofu.must("tofu plan -replace virtx_vm.web"), /stays with the old VM/);
    await tofu.write(site("www", "virtx_vm.web.name\n allow_replacement = true"), "site.tf");
    await tofu.apply("-replace virtx_vm.web");
    const state = await tofu.state();
    assert.equal(state["virtx_replication.web"].vm_uuid, state["virtx_vm.web"].id);
  });

  await step("a viewer, who cannot list replications, does not take it for deleted", async () => {
    const token = (await desk.must("virtx token create watch --role viewer -o name")).trim();
    await tofu.write(
      `provider "virtx" {
        server         = "${desk.host.address}"
        token          = "${token}"
        ca_certificate = file("/var/lib/virtxd/pki/trusted.pem")
      }`,
      "viewer.tf",
    );
    assert.match(await tofu.must("tofu plan -detailed-exitcode"), /Cannot compare replication "www"/);
    await tofu.must("rm viewer.tf");
  });

  await step("it is imported, and destroyed with its replica", async () => {
    await tofu.must("tofu state rm virtx_replication.web && tofu import virtx_replication.web www");
    await tofu.apply(); // the state takes the spelling of the configuration
    await tofu.assertNoChanges();
    await tofu.must("tofu destroy -auto-approve");
    for (const n of [1, 2]) assert.equal(await sites.desk(n).must("virtx replica list -o name"), "");
  });
});

Deno.test("OpenTofu manages a pool on Ceph", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1, sanlock: true });
  const ceph = await Ceph.ofLab(lab.lab.record);
  await using cluster = await LabCluster.start(lab);
  await untilJoined(cluster);
  const desk = await CliHost.set(cluster);
  const tofu = await workspaceOn(desk);
  const { key, url } = ceph.login;

  await step("it is added with a VM in it, and its key reaches no log or state", async () => {
    await tofu.write(key, "virtx.key");
    await tofu.write(
      `resource "virtx_pool" "ceph" {
        name     = "${RBD}"
        monitors = ["${new URL(url).host}"]
        user     = "virtx"
        key_file = "virtx.key"
      }
      resource "virtx_vm" "db" {
        name = "db"
        memory { size = "64MiB" }
        disk {
          size = "4MiB"
          pool = virtx_pool.ceph.path
        }
      }`,
      "site.tf",
    );
    await tofu.must("TF_LOG=trace TF_LOG_PATH=log tofu apply -auto-approve");
    assert.ok(!(await tofu.must("cat log terraform.tfstate")).includes(key));
    assert.match(await ceph.run("rbd", "ls", "vms"), /db\.disk0/);
    await tofu.assertNoChanges();
  });

  await step("destroy keeps the pool while the trash has disks there", async () => {
    assert.match(await tofu.fails("tofu destroy -auto-approve"), /the trash has disks there/);
    await desk.must("virtx trash empty --all --yes");
    await tofu.must("tofu destroy -auto-approve");
    assert.doesNotMatch(await desk.must("virtx storage list"), /rbd:/);
  });
});
