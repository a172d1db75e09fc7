// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../support/cli_host.ts";
import { assertPassed, LEFTOVERS, testCluster } from "../../support/cluster_checks.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("cluster test passes on one host without Serf, and leaves nothing", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await lab.host().stopDaemon("serf");
  await using cluster = await LabCluster.start(lab, { args: ["--serf-rpc", "none"] });
  const cli = await CliHost.set(cluster);
  const checks = await testCluster(cli);
  assertPassed(checks, ["virt1"], "/vms", "storage start backup restore snapshot");
  assert.deepEqual(checks.filter(({ result }) => result === "skipped").map(({ check }) => check), [
    "migrate",
    "network",
    "fence",
  ]);
  assert.equal(await cli.must(LEFTOVERS), "");
});
