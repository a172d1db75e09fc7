// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { startIdleVm, whereabouts } from "../lab/support/interrupted_drain.ts";
import { MigrationCluster } from "../lab/support/migration_cluster.ts";
import { HALTABLE, haltAt } from "../lab/support/victim.ts";

Deno.test("a guest that a drain has shut down starts on its new host as soon as it can", async () => {
  await using up = await MigrationCluster.up(2, HALTABLE);
  const { cluster } = up;
  const one = await CliHost.set(cluster, 1);
  const two = await CliHost.set(cluster, 2);
  const addBridge = "ip link add br1 type bridge && ip link set br1 up";
  for (const desk of [one, two]) await desk.must(addBridge);
  const vm = await startIdleVm(one, "web", "--net bridge=br1 --custom virtx.drain=restart -q");
  // A guest with shared memory cannot migrate live.
  const shared = "<shmem name='shared'><model type='ivshmem-plain'/><size unit='M'>1</size></shmem>";
  await one.must(`virsh dumpxml --inactive ${vm} | sed "s#</devices>#${shared}&#" | virsh define /dev/stdin`);
  await one.must("virtx vm restart web --force");
  await cluster.agreed();

  await one.must("virtx host drain virt1 --no-wait");
  await one.shows("cat /var/lib/virtxd/*owed.json", /a drain/);
  await haltAt(one.host, "migrate.handed");
  await one.must(`virsh destroy ${vm}`); // its firmware ignores the request to shut down
  await cluster.daemon(1).says("halted at a fault point");
  await two.must("ip link delete br1");
  cluster.daemon(1).process.kill("SIGCONT");

  await two.shows("virtx problem list", /VM "web" is still off after a drain: .*br1/);
  await two.shows("cat /var/lib/virtxd/*owed.json", /a drain/);
  await one.shows("cat /var/lib/virtxd/*owed.json", /^\[\]$/);
  await two.must(addBridge);
  await two.shows(`virsh domstate ${vm}`, /running/);
  await two.shows("virtx problem list -o json | grep -c guest_interrupted", /^0/);
  assert.deepEqual(await whereabouts(two), ["web running virt2"]);
});
