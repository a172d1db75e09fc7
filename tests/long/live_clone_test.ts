// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { seededRandom } from "../support/virtual_time.ts";

Deno.test("a running VM is cloned, and keeps its data and snapshots whenever virtxd is killed", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(4));
  const untilTidy = async (): Promise<void> => {
    await vm.desk.shows(vm.line("snapshot list -o name"), /^own\n$/);
    await vm.desk.shows("ls /vms/ds/known | wc -l", /^4\n/);
    await vm.write();
    await vm.check("the original");
  };
  await vm.write();
  await vm.must("snapshot create own");
  await vm.write();

  await t.step("the clone has the data of its moment, and no snapshot", async () => {
    assert.match(await vm.must("vm clone copy --dry-run 2>&1"), /only crash-consistent/);
    assert.match(await vm.must("vm clone copy"), /only crash-consistent/);
    const clone = await vm.copy("copy");
    await untilTidy();
    await clone.check("the clone");
    assert.deepEqual(await clone.snapshots(), []);
  });

  await t.step("a disk can be left out", async () => {
    await vm.must("vm clone half --remove-disk /vms/ds/known/b.raw");
    await (await vm.copy("half", vm.content.slice(0, 1))).check("the clone");
    await untilTidy();
  });

  for (const point of ["snapshot.taken", "create.provisioned", "snapshot.deleted"]) {
    await t.step(`killed at ${point}`, async () => {
      await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: point } });
      await vm.desk.must(`${vm.line("vm clone late")} > /dev/null 2>&1 &`);
      await cluster.daemon(1).says("halted at a fault point");
      const moment = vm.content;
      await vm.write();
      await cluster.killDaemon(1);
      await cluster.startDaemon(1);
      await untilTidy();
      if (point === "snapshot.deleted") await (await vm.copy("late", moment)).check("the clone");
      else assert.doesNotMatch(await vm.desk.must("virtx vm list -o name; ls /vms/ds"), /late/);
    });
  }
});
