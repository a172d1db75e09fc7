// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { printOvf } from "../../../../lib/domain_xml/copies/ovf.ts";
import { DiskBus, Firmware, NetModel } from "../../../../lib/model/enums.ts";
import { lossesOf } from "../../../../lib/vm/foreign/losses.ts";
import { readOvf } from "../../../../lib/vm/foreign/ovf.ts";
import { readProxmox } from "../../../../lib/vm/foreign/proxmox.ts";
import { readVmx } from "../../../../lib/vm/foreign/vmx.ts";
import { APPLIANCE, item, ovf, PROXMOX, PROXMOX_UUID, VMX } from "../../../support/imports/samples.ts";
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
  const vm = readProxmox(PROXMOX, ["drive-scsi0", "drive-virtio1"]);
  const { def, disks, nics, uuid } = vm;
  assert.deepEqual(
    [def.memory?.total, def.description, def.smbios?.serial, uuid],
    [128, "mail: old", "AB", PROXMOX_UUID],
  );
  assert.deepEqual(disks, [
    { file: "drive-virtio1", declaredBytes: 1 << 20, bus: DiskBus.virtioBlk },
    {
      file: "drive-scsi0",
      declaredBytes: 1 << 20,
      bus: DiskBus.virtioScsi,
      discard: true,
      serial: "drive-scsi0",
    },
  ]);
  assert.deepEqual(nics, [{ network: "vmbr0", model: NetModel.virtio, mac: "bc:24:11:00:00:01", vlan: 20 }]);
  assert.deepEqual(lossesOf(vm), [
    'ide2 "local:iso/a.iso", which is a CD',
    "net0 firewall=1",
    "snapshots (before); it arrives in its present state",
    "settings cipassword",
  ]);
});

Deno.test("settings that change how a guest runs are not dropped silently", () => {
  const vmx = `${VMX}sched.cpu.min = "0"\nvhv.enable = "TRUE"\nscsi0:0.sharing = "multi-writer"`;
  assert.equal(lossesOf(readVmx(vmx))[1], "settings scsi0:0.sharing, vhv.enable");
  assert.deepEqual(lossesOf(readProxmox("acpi: 0\nnuma: 0", [])), ["settings acpi"]);
  const more = item(4, 2, { ElementName: "RAM", Reservation: 64 }, 'ovf:configuration="m"') +
    '<ExtraConfig key="guestinfo.a" value="b"/>';
  assert.deepEqual(lossesOf(readOvf(ovf(more))), ['settings Reservation of "RAM", guestinfo.a']);
});

Deno.test("OVF: whatever was not read is listed, unless it is off or does not matter", () => {
  const config = (key: string, value: string) => `<vmw:Config vmw:key="${key}" vmw:value="${value}"/>`;
  const xml = ovf(`
    ${config("nestedHVEnabled", "true")}${config("unheardOf", "secret")}${config("cpuHotAddEnabled", "false")}
    ${config("tools.afterPowerOn", "true")}<vmw:BootOrderSection vmw:type="net" vmw:instanceId="6"/>
    ${item(20, 7, { ElementName: "NVDIMM", ResourceSubType: "vmware.nvdimm.device" })}
    ${item(15, 8, { ElementName: "CD", HostResource: "ovf:/file/cd", AutomaticAllocation: false })}
    ${item(15, 9, { ElementName: "empty", AutomaticAllocation: false })}
    ${item(3, 1, { Limit: 5 }, 'ovf:configuration="s"')}${
      item(3, 1, { Weight: 2000 }, 'ovf:configuration="m"')
    }`)
    .replace("<rasd:Connection>", "<rasd:AutomaticAllocation>false</rasd:AutomaticAllocation>$&")
    .replace("</Envelope>", '<VirtualSystem ovf:id="db"><InstallSection/></VirtualSystem><NewSection/>$&');
  const vm = readOvf(xml, { vm: "vm" });
  assert.equal(vm.nics[0]?.link, "down");
  assert.deepEqual(lossesOf(vm), [
    'device "NVDIMM"',
    "booting from the network first; --network-boot first keeps it",
    'settings AutomaticAllocation of "CD", NewSection, nestedHVEnabled, unheardOf',
  ]);
  assert.deepEqual([lossesOf(readOvf(ovf())), lossesOf(readOvf(APPLIANCE))], [[], []]);
});

Deno.test("OVF: VirtualBox's own settings are listed too", () => {
  const machine = `<vbox:Machine ovf:required="false" version="1.19-linux" name="a" OSType="Debian_64">
    <ovf:Info>All of it</ovf:Info><Hardware>
    <CPU count="2" executionCap="50"><PAE enabled="true"/><NestedHWVirt enabled="true"/></CPU>
    <Memory RAMSize="128"/><Display controller="VMSVGA" VRAMSize="16"/><BIOS><IOAPIC enabled="true"/></BIOS>
    <Boot><Order position="2" device="HardDisk"/><Order position="1" device="DVD"/></Boot>
    <Network><Adapter slot="0" enabled="true" cable="false" type="82540EM"><DisabledModes><InternalNetwork
    name="a"/></DisabledModes><NAT><Forwarding hostport="22"/></NAT></Adapter><Adapter slot="1" type="x"/>
    </Network><UART><Port slot="0" enabled="false" IRQ="4"/></UART><StorageControllers><StorageController
    name="SATA" type="AHCI"><AttachedDevice type="HardDisk" port="1"><Image uuid="a"/></AttachedDevice>
    </StorageController></StorageControllers></Hardware></vbox:Machine>`;
  const vm = readOvf(ovf().replace("</VirtualSystem>", `${machine}$&`));
  assert.equal(vm.nics[0]?.link, "down");
  assert.equal(vm.def.cpu_quota, 100);
  assert.deepEqual(lossesOf(vm), [
    "settings Machine.Hardware.CPU.NestedHWVirt, " +
    "Machine.Hardware.Network.Adapter.NAT.Forwarding.hostport",
  ]);
});

Deno.test("VMX: whatever was not read is listed, unless its device is absent", () => {
  const vm = readVmx(`${VMX}scsi0:0.mode = "independent-nonpersistent"
    scsi0:1.sharing = "multi-writer"
    hypervisor.cpuid.v0 = "FALSE"
    newDevice0.present = "TRUE"
    pciBridge4.present = "TRUE"
    serial0.present = "TRUE"
    serial0.fileType = "pipe"
    sched.scsi0:0.throughputCap = "500"
    bios.bootOrder = "ethernet0,hdd"`);
  assert.equal(vm.disks[0]?.iops, 500);
  assert.deepEqual(lossesOf(vm), [
    "serial0",
    'mode independent-nonpersistent of scsi0:0; "os.vmdk" now keeps what the guest writes',
    'CD "/vmfs/volumes/iso/a.iso"',
    "booting from the network first; --network-boot first keeps it",
    "settings hypervisor.cpuid.v0, newDevice0.present",
  ]);
  assert.throws(
    () => readVmx(VMX.replace("os.vmdk", "/vmfs/two/os.vmdk")),
    /as "os-scsi0-0.vmdk".* as "os-scsi0-0-flat.vmdk".* scsi0:0.fileName = "os-scsi0-0.vmdk"/,
  );
});

Deno.test("a VMware guest keeps the UUID that it saw, and its generation ID", () => {
  const stored = "42010203-0405-0607-0809-0a0b0c0d0e0f";
  const swapped = "03020142-0504-0706-0809-0a0b0c0d0e0f";
  const vmx = (more: string) =>
    readVmx(`${VMX}uuid.bios = "42 01 02 03 04 05 06 07-08 09 0A 0b 0c 0d 0e 0f"\n${more}`);
  assert.equal(vmx('virtualHW.version = "11"').uuid, stored);
  assert.equal(vmx('virtualHW.version = "13"').uuid, swapped);
  assert.equal(vmx('virtualHW.version = "13"\nacpi.smbiosVersion2.7 = "FALSE"').uuid, stored);
  assert.equal(vmx('guestOS = "windows9-64"').uuid, swapped);
  assert.equal(vmx('vm.genid = "1"\nvm.genidX = "-2"').def.genid, "00000000-0000-0001-ffff-fffffffffffe");
  assert.equal(readOvf(ovf(`<vmw:Config vmw:key="uuid" vmw:value="${stored}"/>`)).uuid, stored);
  assert.equal(vmx('guestOS = "arm-ubuntu-64"').arch, "aarch64");
});

Deno.test("Proxmox: the chipset and its version are kept, and a network boot is named", () => {
  const read = (...lines: string[]) => readProxmox(["scsi0: a", ...lines].join("\n"), ["drive-scsi0"]);
  assert.deepEqual(
    [
      [],
      ["bios: ovmf"],
      ["bios: ovmf", "machine: q35"],
      ["machine: pc-q35-8.1+pve0"],
      ["machine: type=pc-7.2"],
    ]
      .map((lines) => read(...lines).def.machine),
    [undefined, "pc", undefined, "pc-q35-8.1", "pc-i440fx-7.2"],
  );
  const keys = "efidisk0: a,pre-enrolled-keys=1";
  assert.match(read("bios: ovmf", `${keys},efitype=4m`).dropped.join(), /pc; it gets q35/);
  assert.equal(read("bios: ovmf", keys).def.secure_boot, false);
  for (const boot of ["ndca", "legacy=nc", "order=net0;scsi0", "cdn", "order=scsi0;net0"]) {
    assert.equal(/from the network/.test(read(`boot: ${boot}`).dropped.join()), /(^|=)n/.test(boot), boot);
  }
  assert.deepEqual(lossesOf(read("machine: q35,viommu=intel", "serial0: /dev/ttyS0", "hotplug: disk")), [
    "machine viommu=intel",
    "settings serial0",
  ]);
});

Deno.test("a Proxmox VM that is not frozen for backups keeps that setting", () => {
  const settings = ["1,freeze-fs-on-backup=0", "enabled=1,freeze-fs=off", "1,freeze-fs-on-backup=1", "1"]
    .map((agent) => readProxmox(`scsi0: a\nagent: ${agent}`, ["drive-scsi0"]).def.fs_freeze);
  assert.deepEqual(settings, [false, false, undefined, undefined]);
});
