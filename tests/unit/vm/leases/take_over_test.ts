// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { eventually } from "../../../support/monitored_host.ts";
import { writeLockspace } from "../../../support/sanlock_lease.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("a VM without a lease is not taken over while a QEMU has its image locked", async () => {
  await using host = await VmHost.start();
  const path = "/vms/ds/web.qcow2", custom = [{ name: "virtx.lease", value: "no" }];
  const osdisk = disk(path, { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1 });
  const vm = crypto.randomUUID();
  await host.vms.create({ vmdef: { ...SMALL_VMDEF, osdisk, custom }, host: "" }, vm);
  await host.host.hypervisor.undefine(vm, { keepVariables: true, keepTpm: true });
  {
    await using _qemu = new Deno.Command("qemu-io", { args: ["-c", "sleep 600000", host.shared.at(path)] })
      .spawn();
    await eventually("the lock", () => host.storage.paths.isLocked(path));
    await assert.rejects(host.vms.check.register(vm), /may be running.* is locked/);
    await assert.rejects(host.vms.register(vm), /may be running.* is locked/);
  }
  assert.equal(await host.vms.register(vm), "defined");
});

Deno.test("with leases, a second definition does not take a VM whose image is locked", async () => {
  await using host = await VmHost.start();
  const path = "/vms/ds/web.qcow2";
  const osdisk = disk(path, { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1 });
  const vm = crypto.randomUUID();
  await host.vms.create({ vmdef: { ...SMALL_VMDEF, osdisk }, host: "" }, vm);
  await host.vmRecords.update(vm, () => Promise.resolve({ value: { vm, host: numberedUuid(9) } }));
  {
    await using _qemu = new Deno.Command("qemu-io", { args: ["-c", "sleep 600000", host.shared.at(path)] })
      .spawn();
    await eventually("the lock", () => host.storage.paths.isLocked(path));
    await host.vms.check.register(vm);
    await Deno.mkdir(host.shared.at("/vms/lock"), { recursive: true });
    await writeLockspace(host.shared, 1, 1n, true);
    await assert.rejects(host.vms.check.register(vm), /may be running.* is locked/);
    await assert.rejects(host.vms.register(vm), /may be running.* is locked/);
  }
  assert.equal(await host.vms.register(vm), "refreshed");
});
