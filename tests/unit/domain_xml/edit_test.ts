// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { buildDomainXml } from "../../../lib/domain_xml/mod.ts";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { parseDomainCapabilities } from "../../../lib/domain_xml/host/domain_capabilities.ts";
import { DiskBus, DiskDevice, DiskManagement, NetModel, NetType } from "../../../lib/model/enums.ts";
import { leaseKey } from "../../../lib/model/storage/lease_key.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import type { Net, Vmdef } from "../../../lib/model/vm.ts";
import { fixture } from "../../support/fixtures.ts";
import { anyVmdef } from "../../support/vmdef_arbitrary.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { parseWithoutIds } from "../../support/without_ids.ts";

const UUID = "6b1f9bfe-6e3e-4f0e-9f3e-000000000011";
const CONTEXT: DomainContext = {
  arch: "x86_64",
  domainType: "qemu",
  libvirtVersion: 9_000_000,
  capabilities: parseDomainCapabilities(fixture("domain_xml/libvirt-9.0/domcapabilities-pc.xml")),
};
const FOREIGN = fixture("domain_xml/libvirt-9.0/foreign.xml");

function edited(xml: string, change: (def: Vmdef) => Vmdef): string {
  return editDomainXml(xml, change(parseWithoutIds(xml).def), CONTEXT);
}

/** The lines that only the old text has, and those that only the new one has. */
function changedLines(before: string, after: string): { readonly gone: string[]; readonly new: string[] } {
  const count = (text: string) => Map.groupBy(text.split("\n").map((line) => line.trim()), (line) => line);
  const [old, young] = [count(before), count(after)];
  const more = (a: typeof old, b: typeof old) =>
    [...a].flatMap(([line, all]) => all.slice(b.get(line)?.length ?? 0));
  return { gone: more(old, young), new: more(young, old) };
}

Deno.test("an unchanged definition stays the same byte for byte", () => {
  for (const name of ["bios-inactive", "uefi-inactive", "foreign"]) {
    const xml = fixture(`domain_xml/libvirt-9.0/${name}.xml`);
    assert.equal(edited(xml, (def) => def), xml);
  }
});

Deno.test("any definition can be changed into any other", async () => {
  await fc.assert(
    fc.property(anyVmdef, anyVmdef, (from, to) => {
      const wanted = to;
      const xml = editDomainXml(buildDomainXml(UUID, from, CONTEXT), wanted, CONTEXT);
      assert.deepEqual(parseWithoutIds(xml).def, wanted);
    }),
    { numRuns: 300 },
  );
});

Deno.test("interfaces that the model cannot describe stay, are removed, or are replaced as a whole", () => {
  const more = `<interface type='hostdev' managed='yes'><mac address='52:54:00:aa:bb:09'/>
      <source><address type='pci' domain='0x0000' bus='0x08' slot='0x10' function='0x6'/></source></interface>
    <interface type='vhostuser'><mac address='52:54:00:aa:bb:0a'/><source type='unix' path='/run/v.sock' mode='client'/>
      <model type='virtio'/></interface>
  </devices>`;
  const xml = FOREIGN.replace("</devices>", more);
  const { nets } = parseWithoutIds(xml).def;
  assert.deepEqual(nets.map(({ name }) => name), [
    "user:",
    "direct:eth0",
    "ovsbr0",
    "hostdev:0000:08:10.6",
    "vhostuser:/run/v.sock",
  ]);
  const without = edited(xml, (def) => ({ ...def, nets: def.nets.slice(1) }));
  const added = changedLines(xml, without).new.filter((line) => !/data-identities|<device id=/.test(line));
  assert.deepEqual(added, ['<data-asked xmlns="virtxd-asked" defaultvlan="12"/>']);
  assert.deepEqual(parseWithoutIds(without).def.nets, nets.slice(1));
  const [user, ...others] = nets;
  const bridged = { ...user, name: "br0", nettype: NetType.bridge } as Net;
  const replaced = edited(xml, (def) => ({ ...def, nets: [bridged, ...others] }));
  assert.ok(!replaced.includes("type='user'"));
  assert.deepEqual(parseWithoutIds(replaced).def.nets, [bridged, ...others]);
});

Deno.test("settings of other tools survive any change", async () => {
  const devices = `
    <watchdog model='i6300esb' action='reset'/>
    <hostdev mode='subsystem' type='usb'><source><vendor id='0x1234'/><product id='0xbeef'/></source></hostdev>
    <input type='tablet' bus='usb'/>
    <channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>`;
  const tune = `
  <cputune><vcpupin vcpu='0' cpuset='1'/></cputune>
  <x:thing xmlns:x='http://other/tool'>mixed <x:b/> text &amp; more</x:thing>`;
  await fc.assert(
    fc.property(anyVmdef, anyVmdef, (from, to) => {
      const xml = buildDomainXml(UUID, from, CONTEXT)
        .replace("<devices>", `<devices>${devices}`)
        .replace("  <devices>", `${tune}\n  <devices>`);
      const after = editDomainXml(xml, to, CONTEXT);
      for (const foreign of [devices, tune]) assert.ok(after.includes(foreign));
    }),
    { numRuns: 100 },
  );
});

Deno.test("the lease of a disk stays as long as the disk, and is removed with it", () => {
  const path = "/vms/ds/leased.qcow2";
  const leased = { ...disk(path), man: DiskManagement.managed };
  const lease = (key: string) => `
    <lease>
      <lockspace>__VIRTX__DISKS__</lockspace>
      <key>${key}</key>
      <target path='/vms/lock/${key}/${key}'/>
    </lease>`;
  const own = lease(leaseKey(path) ?? "");
  const foreign = lease("of-somebody-else");
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, disks: [leased] }, CONTEXT)
    .replace("<devices>", `<devices>${own}${foreign}`);
  const renamed = edited(xml, (def) => ({ ...def, name: "renamed", vlanid: 7 }));
  assert.ok(renamed.includes(own) && renamed.includes(foreign));
  const without = edited(xml, (def) => ({ ...def, disks: [] }));
  assert.ok(!without.includes(own) && without.includes(foreign));
});

Deno.test("changing the memory changes two lines", () => {
  const xml = buildDomainXml(UUID, SMALL_VMDEF, CONTEXT);
  const after = edited(xml, (def) => ({ ...def, memory: { ...def.memory, total: 384 } }));
  assert.deepEqual(changedLines(xml, after), {
    gone: [`<memory unit="MiB">128</memory>`, `<currentMemory unit="MiB">128</currentMemory>`],
    new: [`<memory unit="MiB">384</memory>`, `<currentMemory unit="MiB">384</currentMemory>`],
  });
});

function net(name: string, mac: string): Net {
  return { name, nettype: NetType.bridge, model: NetModel.virtio, mac };
}

Deno.test("a VM without disks stays without, and can get one", () => {
  const xml = `<domain type='qemu'>
  <name>bare</name>
  <uuid>${UUID}</uuid>
  <memory unit='KiB'>65536</memory>
  <currentMemory unit='KiB'>65536</currentMemory>
  <vcpu placement='static'>1</vcpu>
  <os><type arch='x86_64' machine='pc-i440fx-7.2'>hvm</type></os>
  <cpu mode='maximum'/>
  <devices/>
</domain>
`;
  assert.doesNotMatch(edited(xml, (def) => ({ ...def, memory: { ...def.memory, total: 96 } })), /<disk/);
  const osdisk = disk("/vms/ds/a.qcow2");
  assert.equal(edited(xml, (def) => ({ ...def, osdisk })).match(/<disk /g)?.length, 1);
  // Who adds to the list of disks means the same.
  const disks = [disk("/vms/ds/a.iso", { device: DiskDevice.cdrom, bus: DiskBus.sata }), osdisk];
  assert.equal(edited(xml, (def) => ({ ...def, disks })).match(/<disk /g)?.length, 2);
});

Deno.test("the second of two interfaces keeps its slot if the first is removed, and if one is added before it", () => {
  const nets = [net("br0", "52:54:00:00:00:01"), net("br1", "52:54:00:00:00:02")];
  const built = buildDomainXml(UUID, { ...SMALL_VMDEF, nets }, CONTEXT);
  let slot = 3;
  const xml = built.replaceAll(
    `<model type="virtio"/>`,
    () =>
      `<model type="virtio"/>\n      <address type='pci' domain='0x0000' bus='0x00' slot='0x0${slot++}' function='0x0'/>`,
  );
  const second = /<interface (?:(?!<interface)[^])*slot='0x04'[^]*?<\/interface>/.exec(xml)?.[0] ?? "";
  assert.match(second, /52:54:00:00:00:02/);
  assert.ok(edited(xml, (def) => ({ ...def, nets: def.nets.slice(1) })).includes(second));
  assert.ok(edited(xml, (def) => ({ ...def, nets: [net("br2", ""), ...def.nets] })).includes(second));
  const turned = edited(xml, (def) => ({ ...def, nets: def.nets.toReversed() }));
  assert.deepEqual(parseWithoutIds(turned).def.nets, nets.toReversed());
  assert.match(turned, /52:54:00:00:00:01[^]*slot='0x03'/);
});

Deno.test("a CD-ROM drive keeps its place whatever medium is in it, even none", () => {
  const drive = { device: DiskDevice.cdrom, bus: DiskBus.sata };
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, disks: [disk("/vms/ds/one.iso", drive)] }, CONTEXT);
  const full = edited(xml, (def) => ({ ...def, disks: [disk("/vms/ds/two.iso", drive)] }));
  assert.equal(full, xml.replace("one.iso", "two.iso"));
  const empty = edited(xml, (def) => ({ ...def, disks: [disk("", drive)] }));
  assert.deepEqual(changedLines(xml, empty), { gone: [`<source file="/vms/ds/one.iso"/>`], new: [] });
});

Deno.test("a disk on another bus keeps the format of its image and what others have set for it", () => {
  const driver = "<driver name='qemu' type='qcow2' cache='writeback' io='threads' discard='unmap'";
  const settings = `<source file='/vms/ds/data.raw'>
        <encryption format='luks'><secret type='passphrase' uuid='${UUID}'/></encryption>
      </source>
      <iotune><total_iops_sec>500</total_iops_sec></iotune>
      <serial>data-1</serial>`;
  const xml = buildDomainXml(UUID, SMALL_VMDEF, CONTEXT).replace(
    "</devices>",
    `<disk type='file' device='disk' snapshot='no'>
      ${driver}/>
      ${settings}
      <target dev='sdb' bus='sata' rotation_rate='1'/>
      <address type='drive' controller='0' bus='0' target='0' unit='5'/>
    </disk></devices>`,
  );
  const moved = (from: string, bus: DiskBus) => {
    const after = edited(from, (def) => ({ ...def, disks: def.disks.map((data) => ({ ...data, bus })) }));
    assert.equal(parseWithoutIds(after).def.disks[0]?.bus, bus);
    return { after, data: /<disk [^>]*snapshot='no'[^]*?<\/disk>/.exec(after)?.[0] ?? "" };
  };
  for (const bus of [DiskBus.virtioBlk, DiskBus.virtioScsi, DiskBus.scsi]) {
    const { after, data } = moved(xml, bus);
    assert.ok(data.includes(settings), data);
    assert.ok(data.replaceAll('"', "'").includes(driver), data);
    assert.doesNotMatch(data, /unit='5'/);
    assert.equal(data.includes("rotation_rate"), bus !== DiskBus.virtioBlk);
    const back = moved(after.replace("discard=", "queues='4' discard="), DiskBus.sata).data;
    assert.ok(back.includes(settings) && back.replaceAll('"', "'").includes(`${driver}/>`), back);
  }
});

/** The definition with these NUMA cells. */
function withCells(built: string, cells: string): string {
  return built.replace("</cpu>", `<numa>${cells}</numa>\n  </cpu>`);
}

Deno.test("NUMA cells get the VM's memory and processors, and keep their shares and what others have set", () => {
  const built = buildDomainXml(UUID, { ...SMALL_VMDEF, memory: { total: 128, hp: false } }, CONTEXT);
  const cellsOf = (xml: string) => /<numa>(.*)<\/numa>/.exec(xml)?.[1]?.replaceAll('"', "'");
  const larger = (def: Vmdef) => ({ ...def, memory: { ...def.memory, total: 256 } });
  const one = withCells(built, "<cell id='0' cpus='0' memory='131072' unit='KiB' memAccess='shared'/>");
  assert.equal(
    cellsOf(edited(one, (def) => ({ ...larger(def), cpudef: { ...def.cpudef, cores: 4 } }))),
    "<cell id='0' cpus='0-3' memory='256' unit='MiB' memAccess='shared'/>",
  );
  const far = "<distances><sibling id='1' value='21'/></distances>";
  const cells = (small: string, large: string) =>
    `<cell id='0' cpus='0' ${small}>${far}</cell><cell id='1' ${large}/>`;
  const two = withCells(built, cells("memory='32768' unit='KiB'", "memory='98304' unit='KiB'"));
  assert.equal(
    cellsOf(edited(two, larger)),
    cells("memory='64' unit='MiB'", "memory='192' unit='MiB'"),
  );
});

Deno.test("a new disk uses an I/O thread that the VM has, whatever its number, or the next free one", () => {
  const threads =
    "<iothreads>2</iothreads>\n  <iothreadids><iothread id='5'/><iothread id='2'/></iothreadids>";
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, osdisk: disk("/vms/ds/os.raw") }, CONTEXT)
    .replace("<iothreads>1</iothreads>", threads).replace('iothread="1"', 'iothread="2"');
  const disks = [disk("/vms/ds/a.raw"), disk("/vms/ds/b.raw")];
  const after = edited(xml, (def) => ({ ...def, disks }));
  assert.deepEqual(Array.from(after.matchAll(/iothread="(\d+)"/g), ([, id]) => id), ["2", "5", "1"]);
  assert.match(after, /<iothreads>3</);
});

Deno.test("another medium leaves the drive's rule for missing ones, another network takes the old one's port", () => {
  const drive = { device: DiskDevice.cdrom, bus: DiskBus.sata };
  const def = {
    ...SMALL_VMDEF,
    disks: [disk("/vms/ds/one.iso", drive)],
    nets: [net("ovs0", "52:54:00:00:00:01")],
  };
  const xml = buildDomainXml(UUID, def, CONTEXT)
    .replace(`one.iso"`, `one.iso" startupPolicy="optional"`)
    .replace(`<source bridge="ovs0"/>`, `<source bridge="ovs0"/><virtualport type="openvswitch"/>`);
  const other = edited(xml, (def) => ({ ...def, disks: [disk("/vms/ds/two.iso", drive)] }));
  assert.equal(other, xml.replace("one.iso", "two.iso"));
  const nets = [{ ...net("default", "52:54:00:00:00:01"), nettype: NetType.network }];
  assert.doesNotMatch(edited(xml, (def) => ({ ...def, nets })), /virtualport/);
});

Deno.test("another CPU model comes without the vendor of the old one, which libvirt would refuse", () => {
  const model = "Skylake-Client-IBRS";
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, cpudef: { ...SMALL_VMDEF.cpudef, model } }, CONTEXT)
    .replace("</model>", "</model><vendor>Intel</vendor><feature policy='disable' name='hle'/>");
  const after = edited(xml, (def) => ({ ...def, cpudef: { ...def.cpudef, model: "maximum" } }));
  assert.match(after, /<feature policy='disable' name='hle'\/>/);
  assert.doesNotMatch(after, /<vendor>|Skylake/);
});

Deno.test("a new OS disk of a VM that boots from the network comes after that", () => {
  const nets = [net("br0", "52:54:00:00:00:01")];
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, nets }, CONTEXT)
    .replace(`<boot order="1"/>`, "")
    .replace("</interface>", `<boot order="1"/></interface>`);
  const after = edited(xml, (def) => ({ ...def, osdisk: disk("/vms/ds/new.raw") }));
  assert.match(after, /new\.raw(?:(?!<\/disk>)[^])*<boot order="2"\/>/);
  assert.equal(after.match(/<boot order="1"\/>/g)?.length, 1);
});

Deno.test("a new OS disk boots first, and the old one stays where it is", () => {
  const other = disk("/vms/ds/other.qcow2");
  const xml = buildDomainXml(UUID, { ...SMALL_VMDEF, disks: [other] }, CONTEXT);
  const after = edited(xml, (def) => ({ ...def, osdisk: other, disks: [def.osdisk] }));
  assert.deepEqual(parseWithoutIds(after).def.osdisk, other);
  assert.equal(after.match(/<boot order="1"\/>/g)?.length, 1);
});

Deno.test("a domain that virtxd did not define is edited in place and keeps its style", () => {
  const { def } = parseWithoutIds(FOREIGN);
  const after = edited(
    FOREIGN,
    (def) => ({ ...def, name: "renamed", memory: { ...def.memory, total: def.memory.total + 64 } }),
  );
  const { gone, new: young } = changedLines(FOREIGN, after);
  assert.ok(gone.length <= 3, gone.join("\n"));
  assert.equal(young.length, gone.length + (FOREIGN.includes("<title>") ? 0 : 1), young.join("\n"));
  const told = parseWithoutIds(after).def;
  assert.deepEqual(told, {
    ...def,
    name: "renamed",
    memory: { ...def.memory, total: def.memory.total + 64 },
  });
});

/** Changes that would remove settings of other tools, with the field that the error names. */
const REFUSED: readonly {
  readonly what: string;
  readonly xml: (built: string) => string;
  readonly change: (def: Vmdef) => Vmdef;
  readonly field: string;
}[] = [
  {
    what: "memory beside memory modules",
    xml: (built) => built.replace("<devices>", "<devices><memory model='dimm'/>"),
    change: (def) => ({ ...def, memory: { ...def.memory, total: 512 } }),
    field: "vmdef.memory.total",
  },
  {
    what: "memory above what the VM can have",
    xml: (built) =>
      built.replace("<devices>", "<maxMemory slots='4' unit='MiB'>511</maxMemory>\n  <devices>"),
    change: (def) => ({ ...def, memory: { ...def.memory, total: 512 } }),
    field: "vmdef.memory.total",
  },
  {
    what: "processors that another tool has spread over NUMA cells",
    xml: (built) =>
      withCells(built, `<cell id='0' cpus='0' memory='1'/><cell id='1' cpus='1-3' memory='3'/>`),
    change: (def) => ({ ...def, cpudef: { ...def.cpudef, cores: 8 } }),
    field: "vmdef.cpudef",
  },
  {
    what: "processors that are listed one by one",
    xml: (built) =>
      built.replace("<devices>", "<vcpus><vcpu id='0' enabled='yes' order='1'/></vcpus>\n  <devices>"),
    change: (def) => ({ ...def, cpudef: { ...def.cpudef, cores: 2 } }),
    field: "vmdef.cpudef",
  },
  {
    what: "Secure Boot on the chipset pc",
    xml: (built) => built,
    change: (def) => ({ ...def, firmware: 1, secure_boot: true, machine: "pc" }),
    field: "vmdef.machine",
  },
];

for (const { what, xml, change, field } of REFUSED) {
  Deno.test(`${what} cannot be changed, and the error names the field`, () => {
    const def = { ...SMALL_VMDEF, nets: [net("br0", "52:54:00:00:00:01")] };
    assert.throws(() => edited(xml(buildDomainXml(UUID, def, CONTEXT)), change), (error) => {
      assert.ok(error instanceof VirtxError);
      assert.deepEqual([error.kind, error.issues[0]?.field], ["conflict", field]);
      return true;
    });
  });
}
