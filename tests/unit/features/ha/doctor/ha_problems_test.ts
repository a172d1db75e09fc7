// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { haProblems } from "../../../../../lib/features/ha/doctor/ha_problems.ts";
import { buildDomainXml } from "../../../../../lib/domain_xml/mod.ts";
import { MonitoredHost } from "../../../../support/monitored_host.ts";
import { TestDriverHost } from "../../../../support/test_driver.ts";
import { numberedUuid } from "../../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";

Deno.test("doctor names autostart and libvirt-guests only if they work against high availability", async () => {
  await using libvirt = await TestDriverHost.create([]);
  await using host = await MonitoredHost.start(libvirt.uri);
  const { hypervisor, monitor } = host;
  const vms = ["starting", "quiet", "elsewhere"].map((name, at) => ({ name, uuid: numberedUuid(at + 1) }));
  for (const { uuid, name } of vms.slice(0, 2)) {
    await hypervisor.define(
      buildDomainXml(uuid, { ...SMALL_VMDEF, name }, monitor.context(SMALL_VMDEF.firmware)),
    );
  }
  await hypervisor.setAutostart(numberedUuid(1), true);
  const systemd = {
    isEnabled: (service: string) => Promise.resolve(service === "libvirt-guests"),
    isActive: () => Promise.resolve(false),
  };
  assert.deepEqual(await haProblems({ vms: [] }, hypervisor, systemd), []);
  assert.deepEqual((await haProblems({ vms }, hypervisor, systemd)).map(({ todo }) => todo?.split(";")[0]), [
    "systemctl start virtxd-guests",
    `virsh autostart --disable ${numberedUuid(1)}`,
  ]);
  const withOurUnit = {
    ...systemd,
    isActive: (service: string) => Promise.resolve(service === "virtxd-guests"),
  };
  assert.deepEqual(await haProblems({ vms: vms.slice(1) }, hypervisor, withOurUnit), []);
});
