// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

const DISK = "/vms/ds/slow.qcow2";

// See the defect qemu_throttled_job. The firmware is enough, because it starts the disk's driver.
Deno.test("a guest with a throttled disk survives a pause and a reset during its backup", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  await desk.must(`qemu-img create -f qcow2 ${DISK} 256M && qemu-io -c 'write 1M 120M' ${DISK}`);
  await desk.must(`virtx vm create slow --memory 64MiB --disk path=${DISK},iops=500 --start`);
  const domain = (await desk.must("virsh list --uuid")).trim();
  const backupRuns = async () => /Backup/.test(await desk.must(`virsh blockjob ${domain} vda 2>&1`));

  await desk.must("virtx backup job set nightly --all --schedule '0 0 29 2 *' --bandwidth 1MiB");
  await desk.must("virtx backup job run nightly");
  await until("the backup to begin", async () => await backupRuns() || undefined, 60_000);
  await desk.must(`virsh suspend ${domain} && virsh resume ${domain} && virsh reset ${domain}`);
  assert.ok(await backupRuns());
  await desk.must(`virsh blockjob ${domain} vda --bandwidth 0`);
  await desk.shows("virtx operation list --vm slow", /Backup.*completed/);
  assert.match(await desk.must(`virsh domstate ${domain}`), /^running/);
  assert.match(await desk.must(`virsh blkdeviotune ${domain} vda`), /total_iops_sec *: 500\n/);
});
