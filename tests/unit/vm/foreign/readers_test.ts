// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { printOvf } from "../../../../lib/domain_xml/copies/ovf.ts";
import { DiskBus, Firmware, NetModel } from "../../../../lib/model/enums.ts";
import { readOvf } from "../../../../lib/vm/foreign/ovf.ts";
import { readProxmox } from "../../../../lib/vm/foreign/proxmox.ts";
import { readVmx } from "../../../../lib/vm/foreign/vmx.ts";
import { item, ovf, PROXMOX, PROXMOX_UUID, VMX } from "../../../support/imports/samples.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("OVF: sizes, disk addresses, boot order and units decide, not the order of the text", () => {
  const { def, disks, nics } = readOvf(ovf()), bus = DiskBus.sata;
  assert.deepEqual([def.name, def.cpudef?.cores, def.memory?.total], ["Mail server", 2, 128]);
  assert.deepEqual(disks, [{ file: "os.vmdk", size: 2, bus }, { file: undefined, size: 3, bus }]);
  assert.deepEqual(nics, [{ network: "LAN", model: NetModel.e1000e, mac: "00:50:56:aa:00:07" }]);
  assert.deepEqual(readOvf(ovf().replaceAll("Envelope", "ovf-1.x:$&")), readOvf(ovf()));
  assert.equal(readOvf(ovf(), { size: "s" }).def.cpudef?.cores, 1);
  assert.equal(readOvf(ovf('<vmw:BootOrderSection vmw:instanceId="4"/>')).disks[0]?.size, 3);
  for (const [unit, mib] of Object.entries({ "byte * 2^30": 131_072, "byte": 1, "GigaBytes": 131_072 })) {
    assert.equal(readOvf(ovf().replace("MegaBytes", unit)).def.memory?.total, mib);
  }
});

Deno.test("OVF: the extensions of VMware and VirtualBox are read, and losses are named", () => {
  const { def, dropped, nics } = readOvf(
    ovf(`
    ${item(1, 7, { ResourceSubType: "vmware.vtpm" })}${item(35, 8, { ElementName: "sound" })}
    <OperatingSystemSection vmw:osType="windows2019srv_64Guest"/>
    <vmw:Config vmw:key="firmware" vmw:value="efi"/>
    <vmw:Config vmw:key="bootOptions.efiSecureBootEnabled" vmw:value="true"/>
    <vbox:Machine><Hardware><Adapter enabled="true" MACAddress="080027ABCDEF" type="virtio"/></Hardware>
    </vbox:Machine>`).replace("00:50:56:AA:00:07", ""),
  );
  assert.deepEqual([def.firmware, def.secure_boot, def.tpm, def.os], [Firmware.uefi, true, true, "windows"]);
  assert.deepEqual(dropped, ['device "sound"']);
  assert.deepEqual(nics, [{ network: "LAN", model: NetModel.virtio, mac: "08:00:27:ab:cd:ef" }]);
});

Deno.test("OVF: a broken or ambiguous descriptor is refused with its cause", () => {
  const two = ovf().replace("</Envelope>", '<VirtualSystem ovf:id="db"/>$&');
  assert.equal(readOvf(two, { vm: "vm" }).def.name, "Mail server");
  assert.throws(() => readOvf(ovf(), { size: "xl" }), /it has s, m/);
  for (
    const [xml, message] of [
      [two, /--vm: "vm", "db"/],
      ["", /not valid OVF/],
      [ovf("<a>"), /line \d+/],
      ['<!DOCTYPE e [<!ENTITY x SYSTEM "other">]><Envelope>&x;</Envelope>', /not valid OVF/],
      [ovf("<Item/>".repeat(5_000)), /too many/],
      [ovf().replace("MegaBytes", "pages"), /unknown unit "pages"/],
      [ovf().replace("/disk/os", "/disk/lost"), /lacks the disk "lost"/],
    ] as const
  ) assert.throws(() => readOvf(xml), { kind: "invalid", message });
});

Deno.test("our export keeps its settings, but none that give access", () => {
  const kept = {
    firmware: Firmware.uefi,
    secure_boot: true,
    tpm: true,
    video: "qxl",
    description: "<&\n",
  } as const;
  const own = { ...SMALL_VMDEF, ...kept, mappings: ["gpu"], custom: [{ name: "team", value: "red" }] };
  const xml = printOvf({ ...own, osdisk: { ...own.osdisk, iops: 9 } }, [{ name: "a", size: 1, capacity: 1 }]);
  const { def, disks, dropped } = readOvf(xml);
  assert.deepEqual(def, { ...def, ...kept, mappings: undefined, custom: undefined });
  assert.deepEqual([disks[0]?.iops, dropped], [9, ["settings mappings, custom; --trust keeps them"]]);
  const standard = readOvf(xml.replaceAll("VirtxdDefinition", "Unknown")).def;
  assert.ok(standard.secure_boot && standard.tpm);
});

Deno.test("a .vmx file is read", () => {
  const { def, disks, nics, dropped } = readVmx(VMX);
  assert.deepEqual([def.description, def.cpudef], ['a "b"\nc', { sockets: 2, cores: 2 }]);
  assert.deepEqual([disks, dropped], [[{ file: "os.vmdk" }], ['CD "/vmfs/volumes/iso/a.iso"']]);
  assert.deepEqual(nics, [{ network: "LAN", model: NetModel.e1000, mac: "00:0c:29:00:00:01" }]);
  assert.throws(() => readVmx(VMX.replace("os.vmdk", "/vmfs/two/os.vmdk")), /outside its folder/);
  assert.throws(() => readVmx(VMX.replace('"128"', "4 096")), /line 4 is not/);
  assert.throws(() => readVmx(`${VMX}memsize = "64"`), /two values for memsize/);
});

Deno.test("a Proxmox configuration is read without its snapshots", () => {
  const { def, disks, nics, uuid, dropped } = readProxmox(PROXMOX, ["drive-scsi0", "drive-virtio1"]);
  assert.deepEqual([def.memory?.total, def.description, def.smbios?.serial, uuid], [
    128,
    "mail: old",
    "AB",
    PROXMOX_UUID,
  ]);
  assert.deepEqual(disks, [
    { file: "drive-virtio1", bus: DiskBus.virtioBlk },
    { file: "drive-scsi0", bus: DiskBus.virtioScsi, discard: true },
  ]);
  assert.deepEqual(nics, [{ network: "vmbr0", model: NetModel.virtio, mac: "bc:24:11:00:00:01", vlan: 20 }]);
  assert.deepEqual(dropped, [
    'ide2 "local:iso/a.iso", which is not in the backup',
    "net0 firewall=1",
    "settings cipassword",
  ]);
});

Deno.test("settings that change how a guest runs are not dropped silently", () => {
  const vmx = `${VMX}sched.cpu.min = "0"\nvhv.enable = "TRUE"\nscsi0:0.sharing = "multi-writer"`;
  assert.equal(readVmx(vmx).dropped[0], "settings scsi0:0.sharing, vhv.enable");
  assert.deepEqual(readProxmox("acpi: 0\nnuma: 0", []).dropped, ["settings acpi"]);
  const more = item(4, 2, { Reservation: 64 }, 'ovf:configuration="m"') + '<ExtraConfig key="guestinfo.a"/>';
  assert.deepEqual(readOvf(ovf(more)).dropped, [
    "CPU or memory reservations and limits",
    "guestinfo variables",
  ]);
});
