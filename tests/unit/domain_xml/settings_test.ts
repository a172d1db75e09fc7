// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { bootingOnce } from "../../../lib/domain_xml/boot_order.ts";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { withBases } from "../../../lib/domain_xml/copies/streams.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { buildDomainXml } from "../../../lib/domain_xml/mod.ts";
import { seedDeviceXml } from "../../../lib/domain_xml/seed.ts";
import { shortcomings, withDevice, withRootPorts } from "../../../lib/domain_xml/devices/standard_devices.ts";
import { DiskBus, DiskDevice, Firmware, NetModel, NetType } from "../../../lib/model/enums.ts";
import { withRemovedSettings } from "../../../lib/model/definition/settings.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { parseWithoutIds } from "../../support/without_ids.ts";
import { publicKey } from "../../support/ssh_keys.ts";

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
  osdisk: { ...PLAIN.osdisk, iops: 500, bandwidth: 20, discard: true, serial: "s-1" },
  nets: [{ ...NET, link: "down", vlan: 5, trunk: [6, 7], mtu: 9000, bandwidth: 10, queues: 2 }],
  tpm: true,
  network_boot: "first",
  cloud_init: { user: "me", ssh_keys: [`${publicKey()} <me>`], address: "192.0.2.9/24", dns: ["192.0.2.1"] },
};

const read = (xml: string) => parseWithoutIds(xml).def;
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
  assert.doesNotMatch(plain, /hyperv|localtime|usb|iotune|<link|<vcpus|maxMemory|vlan|tpm|cloud|unmap/);
});

Deno.test("the VLAN of a VM concerns only the interfaces without one of their own", () => {
  const other = { ...NET, mac: "52:54:00:00:00:02" };
  const tags = (xml: string) =>
    xml.split("<interface").slice(1).map((one) => /<tag id="(\d+)"/.exec(one)?.[1]);
  const xml = built({ ...PLAIN, vlanid: 3, nets: [{ ...NET, vlan: 5 }, other] });
  assert.deepEqual([tags(xml), read(xml).vlanid], [["5", "3"], 3]);
  // An earlier client knows only vlanid.
  assert.deepEqual(tags(editDomainXml(xml, { ...PLAIN, vlanid: 4, nets: [NET, other] }, KVM)), ["5", "4"]);
  assert.deepEqual(tags(editDomainXml(xml, { ...PLAIN, vlanid: 3, nets: [other, NET] }, KVM)), ["3", "5"]);
  // No new interface gets the VLAN of the one whose place it takes.
  for (const nets of [[{ ...NET, name: "public", mac: "52:54:00:00:00:09" }], [{ ...NET, mac: "" }]]) {
    assert.deepEqual(tags(editDomainXml(xml, { ...PLAIN, vlanid: 3, nets }, KVM)), ["3"]);
  }
  const untagged = built({ ...PLAIN, vlanid: 3, nets: [{ ...NET, vlan: 0 }, other] });
  assert.deepEqual(tags(editDomainXml(untagged, read(untagged), KVM)), [undefined, "3"]);
});

Deno.test("a guest boots once from its CD or its interface, and never from its seed", () => {
  const cd = disk("/vms/ds/a.iso", { device: DiskDevice.cdrom, bus: DiskBus.sata });
  const first = (xml: string) => /<(disk|interface)[^>]*>(?=(?:(?!<\/\1).)*<boot order="1")/s.exec(xml)?.[0];
  const xml = built({ ...PLAIN, disks: [cd] });
  assert.match(first(xml) ?? "", /device="disk"/);
  assert.match(first(bootingOnce(xml, "cdrom")) ?? "", /device="cdrom"/);
  assert.match(first(bootingOnce(xml, "network")) ?? "", /interface/);
  assert.match(bootingOnce(xml, "cdrom"), /<on_reboot>destroy/);
  const seeded = built(PLAIN).replace("</devices>", `${seedDeviceXml(UUID, built(PLAIN))}</devices>`);
  assert.throws(() => bootingOnce(seeded, "cdrom"), /it has no CD/);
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

Deno.test("a throttled virtio-blk disk has no I/O thread", () => {
  const limited = (limits: object) => ({ ...PLAIN, osdisk: { ...PLAIN.osdisk, ...limits } });
  const hasThread = (xml: string) => /<disk [^>]*>\s*<driver [^>]*iothread=/.test(xml);
  const plain = built(PLAIN);
  assert.ok(hasThread(plain));
  for (const limits of [{ iops: 500 }, { bandwidth: 20 }]) {
    assert.ok(!hasThread(built(limited(limits))));
    const throttled = editDomainXml(plain, limited(limits), KVM);
    assert.ok(!hasThread(throttled));
    assert.ok(hasThread(editDomainXml(throttled, limited({ iops: 0, bandwidth: 0 }), KVM)));
  }
});

Deno.test("a live restore takes the I/O thread from a disk that an earlier version has throttled", () => {
  const bases = new Map([[PLAIN.osdisk.path, [{ path: "/vms/backup.qcow2", format: "qcow2" } as const]]]);
  const plain = built(PLAIN);
  const throttled = plain.replace("</disk>", "<iotune><total_iops_sec>5</total_iops_sec></iotune></disk>");
  assert.match(withBases(plain, bases), / iothread="1"/);
  assert.doesNotMatch(withBases(throttled, bases), / iothread="1"/);
});
