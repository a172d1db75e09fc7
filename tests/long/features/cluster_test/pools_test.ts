// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { assertPassed, LEFTOVERS, testCluster } from "../../../lab/support/cluster_checks.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { LoopDevice } from "../../../support/loop_device.ts";
import { run } from "../../../support/run.ts";

const LOCAL = "/vms/ds/local";
const ALL_CHECKS = "storage start backup restore snapshot migrate";

Deno.test("cluster test on a local pool", async (t) => {
  await using drives = new AsyncDisposableStack();
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  for (const host of lab.lab.hosts) {
    const { path } = drives.use(await LoopDevice.create(400));
    await run("mkfs.ext4", "-q", path);
    await host.exec(["sh", "-c", `mkdir -p ${LOCAL} && mount ${path} ${LOCAL}`]);
  }
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);

  await t.step("local disks migrate with their guests", async () => {
    assertPassed(await testCluster(cli, "--pool local"), ["virt1", "virt2"], LOCAL, ALL_CHECKS);
    for (const host of lab.lab.hosts) assert.equal(await host.exec(["bash", "-c", LEFTOVERS]), "");
  });

  await t.step("a pool that cannot be written fails it", async () => {
    await lab.host(2).exec(["mount", "-o", "remount,ro", LOCAL]);
    await cli.shows("sleep 2; virtx storage get local", /read.only/);
    const [first] = (await testCluster(cli, "--pool local --host virt2")).filter(({ result }) =>
      result === "failed"
    );
    assert.match(`${first?.check} ${first?.detail}`, /^storage .*read-only/);
    await lab.host(2).exec(["mount", "-o", "remount,rw", LOCAL]);
  });
});
