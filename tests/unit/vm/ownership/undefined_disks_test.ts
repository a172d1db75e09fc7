// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { baseRecords } from "../../../../lib/registry/base_record.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { testDomainXml } from "../../../support/test_driver.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const CLONE = numberedUuid(9);

Deno.test("a damaged definition of a VM that libvirt does not have keeps nobody from other disks", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const web = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/web.qcow2", { size: 8 }) };
  const vm = await vms.create({ vmdef: web, host: "" });
  const directory = `/vms/xml/${monitor.uuid}`;
  await Deno.writeFile(shared.at(`${directory}/${numberedUuid(7)}.xml`), Uint8Array.of(0x3c, 0xfc));
  await Deno.writeTextFile(shared.at(`${directory}/${numberedUuid(8)}.xml`), "x".repeat(5 << 20));
  const on = ["-b", "web.qcow2", "-F", "qcow2"];
  await run("qemu-img", "create", "-q", "-f", "qcow2", ...on, shared.at("/vms/ds/clone.qcow2"));
  await hypervisor.define(testDomainXml({ uuid: CLONE, name: "clone" }));
  await monitor.refresh(CLONE);
  await vms.cloneBases.tell();
  const records = baseRecords({ tree: shared.tree, log: silentLogger });
  assert.deepEqual(await records.list(), [{ host: monitor.uuid, bases: ["/vms/ds/web.qcow2"], local: [] }]);

  await hypervisor.undefine(CLONE);
  await monitor.refresh(CLONE);
  assert.equal((await vms.delete(vm, { deletestorage: true, now: true })).warning, undefined);
});
