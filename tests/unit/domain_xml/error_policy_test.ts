// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { attribute, child, children } from "../../../lib/domain_xml/xml/element.ts";
import { buildDomainXml, parseDomainXml } from "../../../lib/domain_xml/mod.ts";
import { readXml } from "../../../lib/domain_xml/xml/read.ts";
import { DiskBus, DiskDevice } from "../../../lib/model/enums.ts";
import { IO_ERROR_POLICIES } from "../../../lib/model/io_error_policy.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const UUID = "6b1f9bfe-6e3e-4f0e-9f3e-000000000011";
const CONTEXT: DomainContext = {
  arch: "x86_64",
  domainType: "qemu",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
};
const DATA = { ...SMALL_VMDEF.osdisk, path: "/vms/ds/data.raw" };

/** The policies of each disk for writes and for reads. */
function policies(xml: string): string[] {
  return children(child(readXml(xml, "domain"), "devices"), "disk").map((each) =>
    ["error_policy", "rerror_policy"].map((name) => attribute(child(each, "driver"), name) ?? "-").join(" ")
  );
}

function edited(xml: string, changes: Partial<Vmdef>): string {
  return editDomainXml(xml, { ...parseDomainXml(xml).def, ...changes }, CONTEXT);
}

Deno.test("disks pause their guest at any error by default, but CD-ROMs and LUNs do not", () => {
  const disks = [
    { ...DATA, path: "/vms/ds/a.iso", device: DiskDevice.cdrom, bus: DiskBus.sata },
    { ...DATA, path: "/dev/sdb", device: DiskDevice.lun, bus: DiskBus.virtioScsi },
  ];
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, disks }, CONTEXT);
  assert.deepEqual(policies(xml), ["stop stop", "- -", "- -"]);
  assert.ok(!("on_io_error" in parseDomainXml(xml).def), "earlier hosts would refuse the field");
});

Deno.test("a policy is read back, and holds for disks that an earlier client adds", () => {
  for (const policy of IO_ERROR_POLICIES) {
    const built = buildDomainXml(UUID, { ...SMALL_VMDEF, disks: [], on_io_error: policy }, CONTEXT);
    const xml = edited(built, { on_io_error: undefined, disks: [DATA] });
    assert.equal(parseDomainXml(xml).def.on_io_error, policy);
    assert.deepEqual(policies(xml), Array(2).fill(policy === "report" ? "report report" : "stop stop"));
  }
});

Deno.test("an update keeps the policy that virsh has given to a disk, unless it names another one", () => {
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, disks: [], on_io_error: "leave" }, CONTEXT)
    .replace('error_policy="stop" rerror_policy="stop"', 'error_policy="enospace"');
  const moved = { ...SMALL_VMDEF.osdisk, bus: DiskBus.sata };
  assert.deepEqual(policies(edited(xml, { osdisk: moved, disks: [DATA] })), ["enospace -", "stop stop"]);
  const changed = edited(xml, { on_io_error: "report" });
  assert.deepEqual(
    [policies(changed), parseDomainXml(changed).def.on_io_error],
    [["report report"], "report"],
  );
  assert.equal(parseDomainXml(xml.replace('"leave"', '"of a later version"')).def.on_io_error, "leave");
});
