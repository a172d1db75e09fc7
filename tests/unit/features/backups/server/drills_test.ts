// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../../lib/diagnostics/log.ts";
import { Hypervisor } from "../../../../../lib/libvirt/hypervisor.ts";
import { NetModel, NetType } from "../../../../../lib/model/enums.ts";
import { CheckSchedule } from "../../../../../lib/features/backups/server/check_schedule.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";

const BACKUP = { pool: "/vms", full: false, exclude: [], deadline: 1 };
const CONTROL = {
  signal: new AbortController().signal,
  begun() {},
  stoppedEarly() {},
  follow() {},
  warn() {},
};

Deno.test("a drill whose guest has no agent", async (t) => {
  await using host = await VmHost.start();
  const { vms, storage, shared, host: { hypervisor, monitor } } = host;
  const nets = [{ name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "" }];
  const memory = { ...SMALL_VMDEF.memory, total: 64 }, osdisk = diskAt("/vms/ds/web.raw", { size: 1 });
  const vm = await vms.create({ vmdef: { ...SMALL_VMDEF, memory, nets, osdisk }, host: "" });
  const [backups, drills, store] = [
    await vms.backupService.backups(),
    await vms.backupService.drills(),
    await storage.backups(),
  ];
  const { name } = await backups.take(vm, BACKUP), before = await host.state();
  let xml = "";
  hypervisor.startTransient = (given) => Hypervisor.prototype.startTransient.call(hypervisor, xml = given);

  await t.step("runs isolated, is recorded as failed, and leaves nothing", async () => {
    await assert.rejects(drills.run(vm, name, 1), /failed its test: its guest agent did not answer/);
    assert.match(xml, new RegExp(`work/[^]*<backingStore[^]*${name}/disk0.qcow2`));
    assert.doesNotMatch(xml, /<interface|<graphics|web\.raw|<metadata/);
    assert.equal((await backups.list(vm))[0]?.test?.passed, false);
    assert.deepEqual(await host.state(), before);
    assert.deepEqual(await shared.tree.directories(`ds/.virtxd/work/${storage.tpm.host}`), []);
  });

  await t.step("is no VM of the cluster, and is ended after a crash", async () => {
    await hypervisor.startTransient(xml);
    await monitor.sample();
    assert.deepEqual(Array.from(monitor.domains(), ({ uuid }) => uuid), [vm]);
    await vms.backupService.endDrills();
    assert.deepEqual(await host.state(), before);
  });

  await t.step("stays a problem until the schedule has tested a later backup", async () => {
    let now = Date.now();
    const health = new Health(), tested: string[] = [];
    const schedule = new CheckSchedule({
      backups,
      store,
      health,
      log: silentLogger,
      clock: () => now,
    });
    const run = async (vm: string, name: string) => {
      const test = { time: now, passed: true, seconds: 1, reason: "", screenshot: false };
      tested.push(name);
      await store.recordTest(await store.find(vm, name), test);
      return test;
    };
    const after = async (hours: number) => {
      now += hours * 3_600_000;
      await schedule.test(
        new Map([[vm, { everyMs: 86_400_000 }]]),
        (_op, _vm, work) => work(CONTROL),
        () => Promise.resolve({ run }),
      );
      return [tested.length, health.conditions.length];
    };
    assert.deepEqual(await after(1), [0, 1]);
    const later = await backups.take(vm, BACKUP);
    assert.deepEqual([await after(1), await after(23), await after(1)], [[1, 0], [1, 0], [2, 0]]);
    assert.equal(tested[0], later.name);
  });
});
