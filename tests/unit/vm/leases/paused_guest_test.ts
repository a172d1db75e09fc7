// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withLeases } from "../../../../lib/domain_xml/devices/leases.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("a paused guest is not resumed after another host has taken its VM over and deleted it", async () => {
  await using host = await VmHost.start();
  const { vms, vmRecords, host: { hypervisor } } = host;
  const vmdef = { ...SMALL_VMDEF, osdisk: diskAt("/vms/ds/web.qcow2", { size: 8 }) };
  const vm = await vms.create({ vmdef, host: "" });
  await vms.boot(vm, { cloud_init: [] });
  await hypervisor.define(withLeases(await hypervisor.definition(vm), [vm]));
  await vms.pause(vm);
  await vms.resume(vm);
  await vms.pause(vm);
  await vmRecords.update(vm, () => Promise.resolve({ value: undefined }));
  await assert.rejects(vms.resume(vm), { kind: "conflict", message: /has deleted it.* virsh resume/ });
});
