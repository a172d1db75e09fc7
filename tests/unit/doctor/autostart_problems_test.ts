// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { autostartProblems } from "../../../lib/doctor/autostart_problems.ts";
import { withLeases } from "../../../lib/domain_xml/devices/leases.ts";
import { buildDomainXml } from "../../../lib/domain_xml/mod.ts";
import { DiskProvisioning } from "../../../lib/model/enums.ts";
import { MonitoredHost } from "../../support/monitored_host.ts";
import { diskAt } from "../../support/shared_storage.ts";
import { TestDriverHost } from "../../support/test_driver.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

Deno.test("doctor names VMs with a LUN that libvirt starts with the host", async () => {
  await using libvirt = await TestDriverHost.create([]);
  await using host = await MonitoredHost.start(libvirt.uri);
  const { hypervisor, monitor } = host;
  const vms = [
    ["lun", "/dev/mapper/data", true],
    ["off", "/dev/sdb", false],
    ["file", "/vms/ds/a.raw", true],
    ["leased", "/dev/sdc", true],
  ];
  for (const [at, [name, path, starts]] of vms.entries()) {
    const osdisk = diskAt(String(path), { prov: DiskProvisioning.none });
    const uuid = numberedUuid(at + 1);
    const def = { ...SMALL_VMDEF, name: String(name), osdisk };
    const xml = buildDomainXml(uuid, def, monitor.context(def.firmware));
    await hypervisor.define(withLeases(xml, name === "leased" ? [uuid] : []));
    await hypervisor.setAutostart(uuid, starts === true);
  }
  const [found, ...others] = await autostartProblems(hypervisor);
  assert.match(found?.what ?? "", /^VM "lun" has a LUN and starts with this host/);
  assert.equal(found?.todo, `virsh autostart --disable ${numberedUuid(1)}`);
  assert.deepEqual(others, []);
});
