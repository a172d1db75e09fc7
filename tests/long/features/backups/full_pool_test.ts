// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";

const POOL = "/vms/ds/small";
const DISK = "/vms/ds/db/disk0.qcow2";
const RUNS_MAX = 12;

Deno.test("a job whose pool is full applies a lower retention, and then makes its backup", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  await cli.must(`mkdir ${POOL} && mount -t tmpfs -o size=64m small ${POOL}`);
  await cli.shows("virtx storage list", /small/);
  await cli.must("virtx vm create --name db --cpu-model maximum --memory 64MiB --disk size=16MiB");
  await cli.must(
    `virtx backup job set nightly --vm db --pool ${POOL} --schedule '0 0 29 2 *' --keep-last ${RUNS_MAX}`,
  );
  const backups = async () => JSON.parse(await cli.must("virtx backup list db -o json")).length;
  const run = "virtx backup job run nightly --wait";

  let pattern = 0;
  let failure = "";
  while (failure === "") {
    assert.ok(++pattern < RUNS_MAX, "the pool does not fill");
    await cli.must(`qemu-io -c 'write -q -P ${pattern} 0 8M' ${DISK}`);
    const { code, stdout, stderr } = await cli.sh(run);
    if (code !== 0) failure = stdout + stderr;
  }
  assert.match(failure, /space|free/);
  assert.equal(await backups(), pattern - 1, "a failure drops nothing that retention keeps");
  assert.ok(pattern > 3);
  await cli.shows("virtx problem list -o json", /backup_failed/);

  await cli.must(`virtx backup job set nightly --keep-last 2 && ${run}`);
  await cli.shows("virtx backup list db -o json | grep -c '\"taken\"'", /^2$/m);
  await cli.shows("virtx problem list -o json | grep -c backup_failed", /^0/);
  await cli.must("virtx backup restore db --name copy --pool /vms/ds");
  await cli.must(`qemu-io -r -c 'read -q -P ${pattern} 0 8M' /vms/ds/copy/disk0.qcow2`);
});
