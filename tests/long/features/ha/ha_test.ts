// SPDX-License-Identifier: GPL-2.0-or-later
/** The named faults of high availability. They mostly wait for sanlock, three times as long before 3.9. */
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { testCases } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";

Deno.test("of two hosts either may die, and the other takes all", async (t) => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1, 2] });
  await testCases(t, ha, ["power cut", "power cut", "sanlock killed", "power cut of all"]);
});

Deno.test("a guest whose host keeps the storage runs on, whatever else fails", async (t) => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1] });
  await testCases(t, ha, [
    "QEMU killed",
    "network only",
    "virtxd killed",
    "virtxd hung",
    "libvirtd killed",
    "Serf killed",
    "storage of all away for 10 s",
  ]);
});

Deno.test("a guest whose host loses the storage is restarted, and never runs twice", async (t) => {
  await using ha = await HaLab.up({ hosts: 3, writers: [1] });
  await testCases(t, ha, [
    "storage only",
    "network and storage",
    "host frozen for 30 s",
    "storage of all away for 5 min",
  ]);
});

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

for (const point of ["restart.begun", "restart.registered"]) {
  Deno.test(`a restart goes on after virtxd was killed at ${point}`, async () => {
    await using ha = await HaLab.up({ hosts: 2, writers: [1] });
    await ha.haltAt(2, point);
    const before = await ha.writer.written.marker();
    await ha.host(1).crash();
    await ha.cluster.daemon(2).says("halted at a fault point", HA_PATIENCE_MS);
    await ha.cluster.killDaemon(2);
    await ha.repair();
    await ha.explained(() => ha.writer.written.writtenSince(before, HA_PATIENCE_MS));
    await ha.settled();
  });
}
