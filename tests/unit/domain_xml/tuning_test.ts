// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { pendingChanges } from "../../../lib/domain_xml/live/plan.ts";
import { buildDomainXml } from "../../../lib/domain_xml/mod.ts";
import { platformNeedsInXml } from "../../../lib/domain_xml/checks/needs.ts";
import { NetModel, NetType } from "../../../lib/model/enums.ts";
import { withRemovedSettings } from "../../../lib/model/definition/settings.ts";
import { validateVmdef } from "../../../lib/model/definition/validate.ts";
import type { Net, Vmdef } from "../../../lib/model/vm.ts";
import { type StepParts, stepsFor } from "../../../lib/vm/changes/modernization.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { parseWithoutIds } from "../../support/without_ids.ts";

const VM = "6b1f9bfe-6e3e-4f0e-9f3e-000000000011";
const KVM: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
  aioModes: new Set(["native", "io_uring"]),
};
const NIC: Net = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "52:54:00:00:00:01" };
const DEF: Vmdef = {
  ...SMALL_VMDEF,
  os: "windows",
  genid: "7d5a0d70-5a3f-4d38-9f6b-0d3f3b6c1f10",
  cpudef: { ...SMALL_VMDEF.cpudef, cores: 8 },
  osdisk: { ...SMALL_VMDEF.osdisk, size: 0 },
  nets: [NIC],
};
const DEFAULTS = [
  / io="io_uring"/,
  /<driver queues="4"\/>/,
  / freePageReporting="on"/,
  /<timer name="hpet"[^>]*>/,
  /<synic[^>]*>/,
];
const NEW = buildDomainXml(VM, DEF, KVM);
const OLD = [...DEFAULTS, /<data-tuning[^>]*>/].reduce((xml, part) => xml.replace(part, ""), NEW);

const read = (xml: string): Vmdef => parseWithoutIds(xml).def;
const defaultsIn = (xml: string): RegExp[] => DEFAULTS.filter((part) => part.test(xml));
async function modernized(xml: string): Promise<string> {
  const parts = { platform: { context: () => Promise.resolve(KVM) } } as unknown as StepParts;
  return (await stepsFor(parts, VM, xml)).reduce((xml, step) => step.edit(xml), xml);
}

Deno.test("a new VM has the performance defaults, and its definition does not show them", async () => {
  assert.deepEqual(defaultsIn(NEW), DEFAULTS);
  assert.deepEqual(read(NEW), DEF);
  assert.equal(editDomainXml(NEW, DEF, KVM), NEW);
  assert.equal(await modernized(NEW), NEW);
  assert.ok(platformNeedsInXml(NEW).includes("aio:io_uring"));
});

Deno.test("an old VM gets the defaults by modernize, and not by an update", async () => {
  assert.equal(editDomainXml(OLD, DEF, KVM), OLD);
  const more = {
    ...DEF,
    nets: [NIC, { ...NIC, mac: "" }],
    disks: [{ ...DEF.osdisk, path: "/vms/ds/b.raw" }],
  };
  assert.deepEqual(defaultsIn(editDomainXml(OLD, more, KVM)), []);
  const xml = await modernized(OLD);
  assert.deepEqual([defaultsIn(xml), read(xml)], [DEFAULTS, DEF]);
  assert.deepEqual(pendingChanges(OLD, xml).map(({ field }) => field).sort(), [
    "disks",
    "free_page_reporting",
    "nets",
  ]);
});

Deno.test("each default is a setting that survives updates and modernize", async () => {
  const off: Vmdef = {
    ...DEF,
    osdisk: { ...DEF.osdisk, aio: "threads" },
    nets: [{ ...NIC, queues: 1 }],
    free_page_reporting: false,
    hyperv: false,
  };
  for (
    const xml of [
      buildDomainXml(VM, off, KVM),
      ...[NEW, OLD].map((xml) => editDomainXml(xml, off, KVM)),
    ]
  ) {
    const kept = await modernized(editDomainXml(xml, DEF, KVM));
    assert.deepEqual([defaultsIn(kept), read(kept)], [[], off]);
  }
  const reset = editDomainXml(buildDomainXml(VM, off, KVM), withRemovedSettings(DEF, off), KVM);
  assert.deepEqual(defaultsIn(reset), DEFAULTS);
  const same: Vmdef = { ...DEF, osdisk: { ...DEF.osdisk, aio: "io_uring" }, nets: [{ ...NIC, queues: 4 }] };
  assert.deepEqual(read(editDomainXml(NEW, same, KVM)), same);
});

Deno.test("defaults give way to what they do not work with", () => {
  const context = { ...KVM, aioModes: new Set(["native"]) }, xml = buildDomainXml(VM, DEF, context);
  assert.match(xml, / io="native"/);
  const osdisk = { ...DEF.osdisk, cache: "writeback" } as const;
  const def = {
    ...DEF,
    osdisk,
    nets: [{ ...NIC, model: NetModel.e1000 }],
    memory: { total: 1024, hp: true },
  };
  assert.doesNotMatch(editDomainXml(xml, def, context), / io=|<driver queues|freePageReporting/);
  assert.match(JSON.stringify(validateVmdef({ ...DEF, osdisk: { ...osdisk, aio: "native" } })), /osdisk.aio/);
});

Deno.test("modernize converts an emulated VM to KVM, with the CPU that its owner asked for", async () => {
  const def = { ...DEF, cpudef: { ...DEF.cpudef, model: "host-passthrough" } };
  const emulated = buildDomainXml(VM, def, { ...KVM, domainType: "qemu" })
    .replace('mode="host-passthrough"', 'mode="maximum"')
    .replace("<metadata>", '$&<data-asked xmlns="virtxd-asked" cpu="host-passthrough"/>');
  assert.deepEqual(read(emulated), def);
  const converted = await modernized(emulated);
  for (const part of [/<domain type="kvm"/, /mode="host-passthrough"/, /kvmclock/, /eoi="on"/, ...DEFAULTS]) {
    assert.match(converted, part);
  }
  assert.deepEqual(read(converted), def);
  assert.equal(await modernized(converted), converted);
  assert.ok(pendingChanges(emulated, converted).some(({ what }) => what === "run with KVM"));
  assert.match(await modernized(emulated.replace("x86_64", "aarch64")), /<domain type="qemu"/);
});
