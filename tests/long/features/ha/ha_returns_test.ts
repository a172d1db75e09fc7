// SPDX-License-Identifier: GPL-2.0-or-later
/** What a host does when it returns after its VMs were restarted elsewhere. */
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { HaLab } from "../../support/ha_lab.ts";

// The watchdog would reset the host, so this one has none. Its guest may write until sanlock has woken up.
Deno.test("a host that thaws after the restart elsewhere ends its guest, and gives the VM up", async () => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1], watchdog: false });
  const { uuid, written } = ha.writer;
  {
    const before = await written.marker();
    await using _frozen = await ha.freezeHost(1);
    await written.writtenSince(before, HA_PATIENCE_MS);
  }
  await ha.settled({ tolerated: true });
  assert.deepEqual(await ha.runsOn(uuid), [2]);
});

Deno.test("the desired state follows a migration, a pause and a stop, also if the host is lost then", async () => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1, 1, 1] });
  const { cluster } = ha;
  const [moved = "", paused = "", stopped = ""] = ha.writers.map(({ uuid }) => uuid);
  for (const vm of [moved, paused, stopped]) {
    await cluster.daemon(1).json("POST", `/vms/${vm}/runstate/migrate`, {
      host: cluster.uuid(2),
      migration_type: 1,
    });
    await untilShown(cluster, 1, vm, { state: "running", host: cluster.uuid(2) });
  }
  await ha.settled();
  await cluster.daemon(2).json("POST", `/vms/${paused}/runstate/pause`);
  // This guest ignores the power button, so it still runs when the power fails.
  await cluster.daemon(2).json("DELETE", `/vms/${stopped}/runstate/boot`, { force: 0 });
  await ha.host(2).crash();
  for (const vm of [moved, paused]) {
    await untilShown(cluster, 1, vm, { state: "running", host: cluster.uuid(1) });
  }
  await ha.repair();
  await until("virt2 to give two VMs up", async () => {
    const left = await ha.host(2).exec(["virsh", "list", "--all", "--uuid"]);
    return left.trim() === stopped || undefined;
  }, HA_PATIENCE_MS);
  await untilShown(cluster, 2, stopped, { state: "stopped" });
  assert.deepEqual(await ha.runsOn(stopped), []);
});
