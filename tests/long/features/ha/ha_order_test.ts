// SPDX-License-Identifier: GPL-2.0-or-later
/** Who is restarted first, and where, while a host of the version before is in the cluster. */
import assert from "node:assert/strict";
import { labHasFixedFireTimeout, withFireTimeout } from "../../../../scripts/lab/sanlock.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { versionBefore } from "../../support/version_before.ts";

const POLICIES = { low: "--order 2", high: "--order 2 --priority 10", first: "--order 1" };

Deno.test("restarts follow priority and order, are told as events, and avoid an earlier version", async () => {
  const executable = await versionBefore();
  const prepare = withFireTimeout(await labHasFixedFireTimeout() ? 60 : 10);
  await using lab = await TestLab.up({ hosts: 3, watchdog: true, certified: false, prepare });
  await using cluster = await LabCluster.start(lab, { executable });
  for (const n of [1, 2]) await cluster.startDaemon(n, { args: ["--lease-io-timeout", "2"] });
  await untilJoined(cluster, [1, 2]);
  await cluster.complete();
  const two = await CliHost.set(cluster, 2);
  const uuids: Record<string, string> = {};
  for (const [name, policy] of Object.entries(POLICIES)) {
    const flags = "--host virt1 --cpu-model maximum --memory 64MiB --disk size=1MiB --start -q";
    uuids[name] = (await two.must(`virtx vm create --name ${name} ${flags}`)).trim();
    await two.shows(`virtx ha enable ${name} ${policy} && echo done`, /done/);
  }
  const { low = "", high = "", first = "" } = uuids;
  // No host has room for both of these.
  for (const name of ["low", "high"]) {
    await two.must(`virtx vm update ${name} --custom virtx.anti-affinity=db`);
  }
  for (const vm of [low, high, first]) await untilShown(cluster, 2, vm, { state: "running" });
  await cluster.agreed();
  await two.must("virtx event tail --type ha --timeout 10m > events 2>&1 &");

  await lab.host(1).crash();
  for (const vm of [high, first]) {
    await untilShown(cluster, 2, vm, { state: "running", host: cluster.uuid(2) });
  }
  await untilShown(cluster, 2, low, { state: "blocked", why: /virt2.*high/ });
  const restarted = cluster.daemon(2).process.output.split("\n").filter((line) =>
    /availability: restarted/.test(line)
  );
  assert.deepEqual(restarted.map((line) => [first, high].findIndex((vm) => line.includes(vm))), [0, 1]);
  await two.shows("cat events", /host virt1 is suspect.*host virt1 is dead.*vm high is running/s);
  await two.shows("cat events", /vm low is blocked/);
  assert.equal((await lab.host(3).exec(["virsh", "list", "--all", "--uuid"])).trim(), "");
  const isKnown = async () => (await cluster.vm(3, high))?.host === cluster.uuid(2) || undefined;
  await until("the earlier version to know where the VM runs", isKnown, HA_PATIENCE_MS);
});
