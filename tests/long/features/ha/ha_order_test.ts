// SPDX-License-Identifier: GPL-2.0-or-later
/** Who is restarted first, and where. */
import assert from "node:assert/strict";
import { labHasFixedFireTimeout, withFireTimeout } from "../../../../scripts/lab/sanlock.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { untilShown } from "../../../lab/support/ha_status.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";

const POLICIES = { low: "--order 2", high: "--order 2 --priority 10", first: "--order 1" };

Deno.test("restarts follow priority and order, and are told as events", async () => {
  const prepare = withFireTimeout(await labHasFixedFireTimeout() ? 60 : 10);
  await using lab = await TestLab.up({ hosts: 2, watchdog: true, certified: false, prepare });
  await using cluster = await LabCluster.start(lab, { args: ["--lease-io-timeout", "2"] });
  await untilJoined(cluster);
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
});
