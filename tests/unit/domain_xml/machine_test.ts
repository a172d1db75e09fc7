// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { machineInXml, withMachine } from "../../../lib/domain_xml/machine.ts";
import { type MappedSource, withMappedDevices } from "../../../lib/domain_xml/mappings.ts";
import {
  buildDomainXml,
  type DomainContext,
  parseDomainCapabilities,
  parseDomainXml,
} from "../../../lib/domain_xml/mod.ts";
import { needsInXml, platformNeedsInXml } from "../../../lib/domain_xml/checks/needs.ts";
import { resolveMachine } from "../../../lib/model/cluster/machine_type.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { fixture } from "../../support/fixtures.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const OFFERED = parseDomainCapabilities(fixture("domain_xml/libvirt-9.0/domcapabilities-pc.xml"));
const KVM: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 9_000_000,
  capabilities: OFFERED,
  clusterMachines: new Set(["pc-i440fx-9.2", "pc-i440fx-10.0", "pc-q35-10.0"]),
};
const NEWER: DomainContext = { ...KVM, libvirtVersion: 11_003_000 };
const TIB: Vmdef["memory"] = { total: 256, hp: false, max: 2 ** 20 };

function build(more: Partial<Vmdef> = {}, context = KVM): string {
  return buildDomainXml("6b1f9bfe-6e3e-4f0e-9f3e-000000000001", { ...SMALL_VMDEF, ...more }, context);
}

function edit(xml: string, more: Partial<Vmdef>): string {
  return editDomainXml(xml, { ...parseDomainXml(xml).def, ...more }, KVM);
}

Deno.test("an alias stands for the newest version, as each distribution names it", () => {
  assert.equal(resolveMachine("q35", ["pc-q35-rhel9.4.0", "pc-q35-rhel10.0.0"]), "pc-q35-rhel10.0.0");
  assert.equal(
    resolveMachine("pc", ["pc-i440fx-noble", "pc-i440fx-2.12", "pc-i440fx-2.9", "pc-q35-8.2"]),
    "pc-i440fx-2.12",
  );
  assert.equal(resolveMachine("virt", ["pc-q35-8.2"]), "virt");
});

Deno.test("a machine type only changes on request, and only a chosen one is in the definition", () => {
  const types = (xml: string): unknown[] => [machineInXml(xml), parseDomainXml(xml).def.machine];
  assert.deepEqual(types(build()), ["pc-i440fx-10.0", undefined]);
  const aged = withMachine(build({ machine: "q35" }), "pc-q35-7.2");
  assert.deepEqual(types(edit(aged, { machine: "q35" })), ["pc-q35-7.2", "q35"]);
  const pinned = edit(build(), { machine: "pc-i440fx-9.2" });
  assert.deepEqual(types(edit(pinned, { machine: undefined })), ["pc-i440fx-9.2", "pc-i440fx-9.2"]);
  assert.deepEqual(types(edit(pinned, { machine: "" })), ["pc-i440fx-9.2", undefined]);
  assert.deepEqual(types(withMachine(pinned, "pc-i440fx-8.0")), ["pc-i440fx-8.0", "pc-i440fx-8.0"]);
  assert.throws(() => edit(pinned, { machine: "q35" }), /Cannot change/);
});

Deno.test("a VM that grows gets wider addresses and interrupt remapping", () => {
  const small = build({ machine: "q35" });
  assert.doesNotMatch(small, /maxphysaddr|iommu/);
  const large = edit(small, { memory: TIB, cpudef: { ...SMALL_VMDEF.cpudef, cores: 256 } });
  assert.match(large, /<ioapic driver=.qemu.*<maxphysaddr mode=.emulate. bits=.42.*eim=.on/s);
  assert.equal(edit(large, {}), large);
  const foreign = large.replace(/<maxphysaddr[^>]*>|<iommu.*<\/iommu>/gs, "");
  assert.doesNotMatch(edit(foreign, { description: "only a note" }), /maxphysaddr|iommu/);
});

Deno.test("a guest with a PCI device gets the host's address width, unless another tool has limited it", () => {
  const gpu = new Map<string, MappedSource>([["gpu", { kind: "pci", source: "0000:03:00.0" }]]);
  for (const context of [KVM, NEWER]) {
    assert.match(withMappedDevices(build({}, context), gpu, context), /<maxphysaddr mode=.passthrough.\/>/);
  }
  assert.match(
    withMappedDevices(build({}, NEWER).replace('limit="36"', 'limit="39"'), gpu, NEWER),
    /limit="39"/,
  );
});

Deno.test("Windows gets the enlightenments that the host has", () => {
  assert.doesNotMatch(build({ os: "windows" }), /hyperv/);
  const enlightenments = new Set(["relaxed", "vpindex", "synic", "stimer", "tlbflush", "evmcs"]);
  const xml = build({ os: "windows" }, { ...KVM, capabilities: { ...OFFERED, enlightenments } });
  assert.match(xml, /<stimer[^>]*>\s*<direct .*<tlbflush .*hypervclock/s);
  assert.doesNotMatch(xml, /<ipi|evmcs/);
});

Deno.test("platform needs stay out of the list that earlier versions would refuse", () => {
  const cpudef = { ...SMALL_VMDEF.cpudef, model: "Haswell" };
  const xml = build({ cpudef, cpu_features: ["-hle"], memory: TIB, numa: { placement: true } });
  assert.deepEqual(needsInXml(xml), []);
  assert.deepEqual(platformNeedsInXml(xml), [
    "accelerator:kvm",
    `emulator:${OFFERED.emulator}`,
    "machine:pc-i440fx-10.0",
    "model:Haswell -hle",
    "address:42",
    "numa:auto",
  ]);
});
