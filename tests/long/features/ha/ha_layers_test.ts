// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * High availability restarts a VM whose host has died in a block job. Fence devices only shorten the wait.
 */
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { fenceAll } from "../../support/lab_bmc.ts";

Deno.test("the host that restarts a VM finishes or undoes the block job of the dead one", async (t) => {
  const step = dependentSteps(t);
  await using ha = await HaLab.up({ hosts: 2, writers: [] });
  await using held = new AsyncDisposableStack();
  await fenceAll(held, ha);
  const vm = await KnownVm.start(ha.cluster, seededRandom(4));
  await vm.must("vm update --disk /vms/ds/known/b.raw,cache=writeback");
  assert.match((await vm.desk.sh(vm.line("ha enable"))).stderr, /caches writes to its disk/);
  await vm.must("vm update --disk /vms/ds/known/b.raw,cache=none");
  await ha.protect(vm.uuid);

  for (
    const [command, point] of [
      ["snapshot delete a --yes", "snapshot.merging"],
      ["vm backup", "backup.begun"],
      ["vm move-disk a.qcow2 /vms/ds/moved.qcow2", "update.mirroring"],
    ] as const
  ) {
    await step(`at ${point}`, () =>
      ha.explained(async () => {
        if (command.startsWith("snapshot")) await vm.must("snapshot create a");
        await vm.write();
        await ha.haltAt(vm.at, point);
        await vm.desk.must(`${vm.line(command)} > /dev/null 2>&1 &`);
        await ha.cluster.daemon(vm.at).says("halted at a fault point");
        await vm.write();
        await ha.host(vm.at).crash();
        vm.at = 3 - vm.at;
        await vm.desk.shows(`virsh domstate ${vm.uuid}`, /running/);
        await vm.check("after the restart");
        await vm.write();
        await ha.heal();
        await CliHost.set(ha.cluster, 3 - vm.at);
        await vm.flatten();
        await vm.desk.shows("find /vms/ds -name '*moved*' -o -path '*/backups/*' -type f | wc -l", /^0/);
        assert.deepEqual(await ha.runsOn(vm.uuid), [vm.at]);
      }));
  }
});
