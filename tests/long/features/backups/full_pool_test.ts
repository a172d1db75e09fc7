// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";

const RUNS_MAX = 12;

Deno.test("a job whose pool is full applies a lower retention", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const countOf = (name: string) => `virtx backup list ${name} -o name | wc -l`;

  /** Runs a job until its pool is full. The VM, pool and job share a name. Returns the last pattern. */
  async function fill(name: string, flags: string) {
    const pool = `/vms/ds/${name}-pool`;
    await cli.must(`mkdir ${pool} && mount -t tmpfs -o size=48m small ${pool}`);
    await cli.shows("virtx storage list", new RegExp(`${name}-pool`));
    await cli.must(`set -e
      virtx vm create --name ${name} --cpu-model maximum --memory 64MiB --disk size=16MiB
      virtx backup job set ${name} --vm ${name} --pool ${pool} --schedule '0 0 29 2 *' ${flags} \\
        --keep-last ${RUNS_MAX}`);
    for (let pattern = 1; pattern < RUNS_MAX; pattern++) {
      await cli.must(`qemu-io -c 'write -q -P ${pattern} 0 8M' /vms/ds/${name}/disk0.qcow2`);
      const { code, stdout } = await cli.sh(`virtx backup job run ${name} --wait`);
      if (code === 0) continue;
      assert.match(stdout, /that needs up to/);
      assert.ok(pattern > 3);
      assert.equal(Number(await cli.must(countOf(name))), pattern - 1, "retention keeps them all");
      await cli.shows("virtx problem list -o json", /backup_failed/);
      return pattern;
    }
    assert.fail("the pool does not fill");
  }

  async function recovers(name: string, pattern: number) {
    await cli.must(`virtx backup job run ${name} --wait`);
    await cli.shows(countOf(name), /^2$/m);
    await cli.must(`virtx backup restore ${name} --name ${name}2 --pool /vms`);
    await cli.must(`qemu-io -r -c 'read -q -P ${pattern} 0 8M' /vms/ds/${name}2/disk0.qcow2`);
    await cli.shows("virtx problem list -o json | grep -c backup_failed", /^0/);
  }

  await t.step("full backups are deleted, and the same run succeeds", async () => {
    const pattern = await fill("db", "--full-every 1");
    await cli.must("virtx backup job set db --keep-last 2");
    await recovers("db", pattern);
  });

  await t.step("increments say what their fold needs, and that room is enough", async () => {
    const pattern = await fill("web", "");
    await cli.sh("virtx backup job set web --keep-last 2 && virtx backup job run web --wait");
    await cli.shows("virtx problem list -o json", /needs up to \d+ MiB.*expired backups keep \d+ MiB/);
    await cli.must("mount -o remount,size=56m /vms/ds/web-pool");
    await recovers("web", pattern);
    const usedMiB = Number(await cli.must("df -m --output=used /vms/ds/web-pool | tail -1"));
    assert.ok(usedMiB < 32, `${usedMiB} MiB are in use`);
  });
});
