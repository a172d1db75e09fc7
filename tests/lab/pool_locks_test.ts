// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "./support/cli_host.ts";
import { FuseStorage } from "./support/fuse_storage.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const POOL = "/vms/ds/enc";
const SMALL = "--memory 64MiB --cpu-model maximum";
const REFUSAL = /do not reach virt1, virt2, so it takes no new disks;.*virtx storage check \/vms\/ds\/enc/s;

Deno.test("a pool whose locks stay on one host takes no new disks until a check passes", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, certified: true, sanlock: true });
  await using cluster = await LabCluster.start(lab);
  const one = await CliHost.set(cluster);
  const two = await CliHost.set(cluster, 2);
  const hosts = [one.host, two.host];
  await one.must(`mkdir -p ${POOL} /vms/export /vms/other`);
  /** FUSE keeps locks on each host, unless it is told to pass them on. */
  const mountFuse = async (from: string) => {
    await using mounts = new AsyncDisposableStack();
    for (const host of hosts) mounts.use(await FuseStorage.mount(host, { from, at: POOL }));
    return mounts.move();
  };
  const said = async (desk: CliHost, line: string) => {
    const { stdout, stderr } = await desk.sh(line);
    return stdout + stderr;
  };
  const refuses = async (desk: CliHost, line: string) => {
    const { code, stdout, stderr } = await desk.sh(line);
    assert.match(stdout + stderr, REFUSAL, `${line}: ${stdout}${stderr}`);
    assert.notEqual(code, 0, line);
  };
  const create = (name: string) => `virtx vm create --name ${name} ${SMALL} --disk size=4MiB,pool=enc`;

  await using fuse = await mountFuse("/vms/export");
  await one.shows("virtx storage list", /\/vms\/ds\/enc +ok/);
  await one.must(`${create("old")} --host virt1 --lease no --start`);
  await one.must(`${create("deleted")} --host virt1 && virtx vm delete deleted --storage --yes`);
  await one.must(
    `virtx vm create --name good ${SMALL} --host virt1 --disk size=4MiB && virtx vm backup good`,
  );
  await one.must(
    `qemu-img create -q -f qcow2 ${POOL}/loose.qcow2 4M && virtx vm export-ova good /vms/ds/good.ova`,
  );

  await t.step("the refusal of storage add is shown by the other host", async () => {
    assert.match(await said(one, "virtx storage add enc"), /on virt2: it does not see the locks of virt1/);
    const pool = JSON.parse(await two.must("virtx storage get enc -o json"));
    assert.deepEqual([pool.health, pool.failed_check.refuses_disks], ["ok", true]);
    assert.match(await two.must("virtx storage list"), /\/vms\/ds\/enc +check failed: no new disks +shared/);
    assert.match(await two.must("virtx storage get enc"), /Check +failed .* no new disks/);
    await two.shows("virtx problem list -o json", /pool_check_failed/);
    assert.match(await said(two, "virtxd doctor"), /pool \/vms\/ds\/enc has failed its check/);
  });

  await t.step("every route into the pool is refused, in its dry run too", async () => {
    for (
      const line of [
        create("new"),
        "virtx vm update good --disk size=4MiB,pool=enc",
        `virtx vm update good --disk ${POOL}/loose.qcow2`,
        "virtx vm clone old copy",
        "virtx vm move-disk good disk0.qcow2 enc",
        "virtx backup restore good --name again --pool enc",
        "virtx vm import-ova /vms/ds/good.ova --name imported --disk size=4MiB,pool=enc",
      ]
    ) {
      await refuses(two, `${line} --dry-run`);
      await refuses(two, line);
    }
  });

  await t.step("its VMs run on, get a lease, and can be backed up, undeleted and moved off", async () => {
    assert.equal((await one.must("virtx vm get old -o 'template={state}'")).trim(), "running");
    await one.must("virtx vm backup old && virtx vm stop old --force");
    assert.match(
      await said(one, "virtx vm start old"),
      /a lease despite --lease no: pool \/vms\/ds\/enc has failed/,
    );
    await one.must("virtx vm move-disk old disk0.qcow2 /vms && virtx vm stop old --force");
    assert.match(await said(one, "virtx trash restore deleted"), /has failed its check.*vm move-disk/);
    await one.must("virtx vm move-disk deleted disk0.qcow2 /vms");
  });

  await t.step("a check with a host down clears nothing, and a restart forgets nothing", async () => {
    await cluster.killDaemon(2);
    assert.match(await said(one, "virtx storage check enc"), /virt1 +ok[^]*virt2 +unknown/);
    await cluster.startDaemon(2);
    await two.shows("virtx storage list --host virt2 -o json", /"refuses_disks": ?true/);
    await cluster.agreed();
    await refuses(two, `${create("new")} --host virt2`);
  });

  await t.step("another file system at the path starts without the failure", async () => {
    await fuse.disposeAsync();
    await one.shows("virtx storage forget enc 2>&1; true", /forgotten/);
    {
      await using _other = await mountFuse("/vms/other");
      await one.shows("virtx storage list", /\/vms\/ds\/enc +ok/);
      await one.must(`${create("new")} --host virt1 --dry-run`);
    }
    await one.shows("virtx storage forget enc 2>&1; true", /forgotten/);
  });

  await t.step("the first one is refused until it passes with locks that reach both hosts", async () => {
    for (const host of hosts) await host.exec(["mount", "--bind", "/vms/export", POOL]);
    await one.shows("virtx storage list", /\/vms\/ds\/enc +check failed: no new disks/);
    await refuses(one, `${create("new")} --host virt1`);
    await two.must("virtx storage check enc");
    await one.must(`${create("new")} --host virt1`);
    assert.equal(JSON.parse(await one.must("virtx storage get enc -o json")).failed_check, null);
    await one.shows("virtx problem list -o json | grep -c pool_check_failed; true", /^0/);
  });
});
