// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit.ts";
import { buildDomainXml, parseDomainXml } from "../../../lib/domain_xml/mod.ts";
import { shortcomings, withDevice, withRootPorts } from "../../../lib/domain_xml/standard_devices.ts";
import { Firmware, NetModel, NetType } from "../../../lib/model/enums.ts";
import { withRemovedSettings } from "../../../lib/model/settings.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const UUID = "6b1f9bfe-6e3e-4f0e-9f3e-000000000011";
const KVM: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 11_000_000,
  capabilities: undefined,
};
const NET = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "52:54:00:00:00:01" };

const PLAIN: Vmdef = {
  ...SMALL_VMDEF,
  cpudef: { ...SMALL_VMDEF.cpudef, cores: 4 },
  memory: { total: 1024, hp: false },
  nets: [NET],
};
const FULL: Vmdef = {
  ...PLAIN,
  os: "windows",
  description: "two\nlines <&>",
  cpudef: { ...PLAIN.cpudef, online: 2 },
  memory: { ...PLAIN.memory, max: 4096 },
  osdisk: { ...PLAIN.osdisk, iops: 500, bandwidth: 20 },
  nets: [{ ...NET, link: "down" }],
};

const read = (xml: string) => parseDomainXml(xml).def;
const built = (def: Vmdef) => buildDomainXml(UUID, def, KVM);
const unsized = (def: Vmdef) => ({ ...def, osdisk: { ...def.osdisk, size: 0 } });

Deno.test("settings are read as they were written, by a creation and by an update", () => {
  assert.deepEqual(read(built(FULL)), unsized(FULL));
  assert.deepEqual(read(editDomainXml(built(PLAIN), FULL, KVM)), unsized(FULL));
  assert.match(built(FULL), /<clock offset="localtime">.*hypervclock.*<input type="tablet" bus="usb"/s);
  assert.match(built(FULL), /<hyperv>.*<stimer state="on"/s);
});

Deno.test("the update of an earlier client keeps all settings, and neutral values remove them", () => {
  const xml = built(FULL);
  assert.equal(editDomainXml(xml, PLAIN, KVM), xml);
  const plain = editDomainXml(xml, withRemovedSettings(PLAIN, FULL), KVM);
  assert.deepEqual(read(plain), unsized(PLAIN));
  assert.doesNotMatch(plain, /hyperv|localtime|usb|iotune|<link|<vcpus|maxMemory/);
});

Deno.test("the room for CPUs and memory follows their number", () => {
  const changed = (cores: number, total: number) =>
    editDomainXml(
      built(FULL),
      { ...PLAIN, cpudef: { ...PLAIN.cpudef, cores }, memory: { total, hp: false } },
      KVM,
    );
  assert.equal(changed(8, 2048).match(/<vcpu id=/g)?.length, 8);
  assert.match(changed(8, 2048), /<vcpu current="2">8<.*<cell id="0" cpus="0-7" memory="2048"/s);
  assert.equal(read(changed(1, 1024)).cpudef.online, 1);
  // QEMU would not start with a maximum that equals its memory.
  assert.match(changed(4, 4096), />4098<\/maxMemory>/);
  assert.equal(read(changed(4, 4096)).memory.max, 4096);
  assert.throws(() => changed(4, 8192), { kind: "conflict" });
});

Deno.test("an old VM gets what it lacks, and a new one lacks nothing", () => {
  assert.deepEqual(shortcomings(built(PLAIN)), { devices: [], ports: 0 });
  assert.equal(built({ ...PLAIN, firmware: Firmware.uefi }).match(/pcie-root-port/g)?.length, 17);
  const old = `<domain><devices><controller type='pci' index='0' model='pcie-root'/>
    <controller type='pci' index='1' model='pcie-root-port'/><memballoon model='none'/><rng/></devices></domain>`;
  const { devices, ports } = shortcomings(old);
  assert.deepEqual([devices, ports], [["balloon", "agent_channel", "tablet"], 10]);
  const modern = withRootPorts(devices.reduce(withDevice, old), ports);
  assert.deepEqual(shortcomings(modern).devices, []);
  assert.deepEqual([/<memballoon/g, /pcie-root-port/g].map((part) => modern.match(part)?.length), [1, 11]);
});
