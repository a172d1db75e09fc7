// SPDX-License-Identifier: GPL-2.0-or-later
/** What tests/lab/upgrade_test.ts leaves out: a third host, no certificates, and work that is cut off. */
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { MigrationCluster } from "../lab/support/migration_cluster.ts";
import {
  createOn,
  exists,
  isWell,
  restartDaemon,
  RollingUpgrade,
  SETTLE_MS,
} from "../lab/support/rolling_upgrade.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { versionBefore } from "./support/version_before.ts";

Deno.test("an unsecured cluster of three hosts is upgraded, taken back and upgraded again", async (t) => {
  const step = dependentSteps(t);
  const before = { executable: await versionBefore() };
  await using up = await MigrationCluster.up(3, { certified: false, ...before });
  const { cluster } = up;
  const upgrade = await RollingUpgrade.prepare(cluster);

  await step("a guest migrates between the versions, whoever is asked", async () => {
    await upgrade.upgrade(1);
    for (const [to, by] of [[2, 3], [3, 1], [1, 2]] as const) await upgrade.migrate(to, by);
    await upgrade.checkWrites();
  });

  await step("each version manages the VMs of the other", () => upgrade.manageVmsOfBothVersions());

  await step("either client finds that all hosts agree", async () => {
    for (const n of [1, 2]) {
      const desk = await CliHost.set(cluster, n);
      for (const server of ["virt1", "virt2"]) {
        const said = await desk.must(`virtx --server ${server} cluster verify`);
        assert.match(said, /^3 hosts agree on 3 hosts and 2 VMs\.$/m);
      }
    }
  });

  await step("each version finishes a deletion that was cut off under the other", async () => {
    for (const [name, begins, finishes] of [["ours", {}, before], ["theirs", before, {}]] as const) {
      const { vm } = await createOn(cluster, name, 1);
      await restartDaemon(cluster, 1, { ...begins, env: { VIRTX_TEST_STOP_AT: "delete.committed" } });
      const request = cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage: true }).catch(() => {});
      await cluster.daemon(1).says("halted at a fault point");
      await cluster.killDaemon(1);
      await request;
      await restartDaemon(cluster, 1, finishes);
      const isGone = async () => !await exists(cluster, `/vms/ds/${name}.qcow2`) || undefined;
      await until(`the disk of ${name} to go`, isGone, SETTLE_MS);
      await cluster.settled(SETTLE_MS);
      await isWell(cluster);
      assert.equal(await cluster.vm(2, vm), undefined);
    }
  });

  await step("all hosts go forth, back and forth again, and the guest loses no write", async () => {
    for (const n of [2, 3]) await upgrade.upgrade(n);
    for (const n of cluster.numbers) await upgrade.downgrade(n);
    await upgrade.migrate(2, 3);
    for (const n of cluster.numbers) await upgrade.upgrade(n);
    await upgrade.migrate(3, 1);
    await upgrade.moveUefiVariables();
    await upgrade.checkWrites();
  });
});
