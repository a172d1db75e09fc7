// SPDX-License-Identifier: GPL-2.0-or-later
/** Workflows on VMs with high availability. */
import assert from "node:assert/strict";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { HaHost } from "../../../support/ha/ha_host.ts";

Deno.test("a protected VM stays wanted during a workflow, and HA leaves it alone", async (t) => {
  const between: unknown[] = [];
  await using ha = await HaHost.start(async (point) => {
    if (point !== "workflow.start" && point !== "workflow.change") return;
    await ha.steps(8);
    between.push([await ha.runstate(vm), (await ha.record(vm))?.desired]);
  });
  const vm: string = await ha.protectedVm();
  const { workflows, disks } = ha.host.vms;
  const now = async () => [await ha.runstate(vm), (await ha.record(vm))?.desired];

  await t.step("a restart", async () => {
    const restart = { verb: "restart", stop: { force: 0 }, start: { cloud_init: [] } } as const;
    await workflows.run(vm, restart, new OperationHandle());
    assert.deepEqual(between.splice(0), [[Runstate.poweroff, "running"]]);
    assert.deepEqual(await now(), [Runstate.running, "running"]);
  });

  await t.step("a revert without a start leaves it off for good", async () => {
    const snapshots = await disks.snapshots();
    await ha.host.vms.shutdown(vm, { force: 2 });
    await snapshots.take(vm, { name: "a", description: "", memory: false, exclude: [] });
    await ha.host.vms.boot(vm, { cloud_init: [] });
    await workflows.run(
      vm,
      await snapshots.reverting(vm, { name: "a", stop: true }, ha.host.vms),
      new OperationHandle(),
    );
    await ha.steps(8);
    assert.deepEqual(between, [[Runstate.poweroff, "running"]]);
    assert.deepEqual(await now(), [Runstate.poweroff, "stopped"]);
  });
});

Deno.test("a protected VM stays wanted while it is owed a start, and is not shown as running", async () => {
  await using ha = await HaHost.start();
  const vm = await ha.protectedVm();
  const { hypervisor } = ha.host.host;
  using _refusing = replaced(hypervisor, "start", () => Promise.reject(new VirtxError("refused", "no")));
  const restart = { verb: "restart", stop: { force: 0 }, start: { cloud_init: [] } } as const;
  await assert.rejects(ha.host.vms.workflows.run(vm, restart, new OperationHandle()), /keeps trying/);
  const { inventory } = ha.host.host;
  const entryOf = inventory.vm.bind(inventory);
  using _longAgo = replaced(inventory, "vm", (uuid) => ({ ...Object(entryOf(uuid)), ts: 1 }));
  await ha.steps(8);
  assert.deepEqual([(await ha.record(vm))?.desired, ha.shown(vm)?.state], ["running", "waiting"]);
  await ha.host.vms.shutdown(vm, { force: 0 });
  assert.equal((await ha.record(vm))?.desired, "stopped");
});
