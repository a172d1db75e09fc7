// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Every key of VMware's formats is carried over, named, or listed in unread.ts with the reason why it does
 * not matter. A key that a reader asks for and then forgets fails here, because its value changes nothing.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DiskBus } from "../../../../lib/model/enums.ts";
import { decodeDescriptor } from "../../../../lib/storage/formats/encoding.ts";
import { matchDevices } from "../../../../lib/vm/foreign/host_devices.ts";
import { bootControllerWarnings, lossesOf } from "../../../../lib/vm/foreign/losses.ts";
import { readOvf } from "../../../../lib/vm/foreign/ovf.ts";
import { isIrrelevant } from "../../../../lib/vm/foreign/unread.ts";
import { readVmx } from "../../../../lib/vm/foreign/vmx.ts";
import { SEED } from "../../../support/drawn_seed.ts";
import { item, ovf } from "../../../support/imports/samples.ts";
import { CIM_SETTINGS, OVF_CONFIG, OVF_SECTIONS, VMX_KEYS } from "../../../support/imports/vmware_schema.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const BASE = {
  "memSize": "64",
  "numvcpus": "4",
  "firmware": "efi",
  "virtualHW.version": "19",
  "uuid.bios": "42 01 02 03 04 05 06 07-08 09 0a 0b 0c 0d 0e 0f",
  "vm.genid": "1",
  "vm.genidX": "1",
  "scsi0:0.present": "TRUE",
  "scsi0:0.fileName": "a.vmdk",
  "scsi0:1.present": "TRUE",
  "scsi0:1.fileName": "b.vmdk",
  "sata0:0.present": "TRUE",
  "sata0:0.deviceType": "cdrom-image",
  "sata0:0.fileName": "a.iso",
  "ethernet0.present": "TRUE",
  "ethernet0.generatedAddress": "00:0c:29:00:00:01",
};

function vmx(changes: Readonly<Record<string, string>> = {}) {
  return readVmx(
    Object.entries({ ...BASE, ...changes }).map(([key, value]) => `${key} = "${value}"`).join("\n"),
  );
}

const config = (key: string, value: string) => `<vmw:Config vmw:key="${key}" vmw:value="${value}"/>`;
const isSame = (one: unknown, other: unknown) => JSON.stringify(one) === JSON.stringify(other);

Deno.test("every key of a VMX file is carried over or named", () => {
  const lost = VMX_KEYS.filter(([key, value]) => !isIrrelevant(key) && isSame(vmx({ [key]: value }), vmx()));
  assert.deepEqual(lost, []);
});

Deno.test("every setting of an OVF descriptor is carried over or named", () => {
  const read = (more: string) => readOvf(ovf(config("firmware", "efi") + more));
  const lostConfig = OVF_CONFIG.filter(([key, value]) =>
    !isIrrelevant(key) && isSame(read(config(key, value)), read(""))
  );
  const lostSections = OVF_SECTIONS.filter((name) =>
    !isIrrelevant(name) && isSame(read(`<${name}/>`), read(""))
  );
  const devices = { cpu: [3, 1], memory: [4, 2], controller: [6, 3], disk: [17, 5], nic: [10, 6] } as const;
  const lostSettings = Object.entries(devices).flatMap(([device, [type, id]]) => {
    const changed = (fields: object) => read(item(type, id, { ...fields }, 'ovf:configuration="m"'));
    return CIM_SETTINGS.filter((name) => !isIrrelevant(name) && isSame(changed({ [name]: 7 }), changed({})))
      .map((name) => `${name} of ${device}`);
  });
  assert.deepEqual([lostConfig, lostSections, lostSettings], [[], [], []]);
});

Deno.test("a key of a later VMware is named, without its value", async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom("", "scsi0:0.", "ethernet0."),
      fc.stringMatching(/^zz[a-m]{1,9}$/),
      (device, name) => {
        assert.deepEqual(lossesOf(vmx({ [device + name]: "secret" })), [`settings ${device}${name}`]);
        assert.deepEqual(lossesOf(readOvf(ovf(config(name, "secret")))), [`settings ${name}`]);
      },
    ),
    { seed: SEED, numRuns: 30 },
  );
});

Deno.test("a VMX keeps its sockets and its limits", () => {
  assert.deepEqual(vmx().def.cpudef, { sockets: 4, cores: 1 });
  assert.deepEqual(vmx({ "virtualHW.version": "20" }).def.cpudef, { sockets: 1, cores: 4 });
  const limited = (sent: string) => vmx({ "ethernet0.rxbw.limit": "100000", "ethernet0.txbw.limit": sent });
  assert.equal(limited("100000").nics[0]?.bandwidth, 12);
  assert.deepEqual(lossesOf(limited("5000")), ["settings ethernet0.rxbw.limit, ethernet0.txbw.limit"]);
});

Deno.test("a boot disk that changes its controller is reported, with the preparation for its guest", () => {
  const former = (model: string) => vmx({ "scsi0.virtualDev": model }).facts?.formerBootController;
  assert.deepEqual(["pvscsi", "lsisas1068"].map(former), ["VMware Paravirtual SCSI", "LSI Logic SAS"]);
  const onSata = { "bios.hddOrder": "sata0:1", "sata0:1.present": "TRUE", "sata0:1.fileName": "c.vmdk" };
  assert.equal(vmx(onSata).facts?.formerBootController, undefined);
  const { facts } = readOvf(ovf(item(6, 3, { ResourceSubType: "lsilogicsas" }, 'ovf:configuration="m"')));
  const osdisk = { ...SMALL_VMDEF.osdisk, bus: DiskBus.sata };
  assert.match(
    bootControllerWarnings(facts, { os: "windows", osdisk }).join(),
    /LSI Logic SAS to SATA.*storahci/,
  );
});

Deno.test("host devices are matched by name, then by model, and each mapping only once", () => {
  const card = (n: number) => ({
    [`pciPassthru${n}.present`]: "TRUE",
    [`pciPassthru${n}.vendorId`]: "0x10de",
    [`pciPassthru${n}.deviceId`]: "0x1b38",
  });
  const devices = vmx({
    ...card(0),
    ...card(1),
    ...card(2),
    "pciPassthru2.customLabel": "GPU",
    "usb.autoConnect.device0": "vid:0x0529 pid:0x0001",
  }).facts?.hostDevices ?? [];
  const matches = matchDevices(devices, [
    { name: "gpu", kind: "pci", source: "0000:03:00.0", identity: "10de:1b38" },
    { name: "spare", kind: "pci", source: "0000:04:00.0", identity: "10de:1b38" },
    { name: "dongle", kind: "usb", source: "1-2", identity: "0529:0001 A17" },
  ]);
  assert.deepEqual(matches.map(({ device, mapping }) => `${device.key} ${mapping}`), [
    "pcipassthru2 gpu",
    "pcipassthru0 spare",
    "usb.autoconnect.device0 dongle",
  ]);
});

Deno.test("decodeDescriptor prefers a byte order mark, then the declaration, and never guesses", () => {
  const decode = (before: string, ...bytes: number[]) =>
    decodeDescriptor(Uint8Array.of(...new TextEncoder().encode(before), ...bytes), "a.vmx").at(-1);
  assert.deepEqual(
    [
      decode('a = "b"\n.encoding = "GBK"\n', 0xce, 0xbb),
      decode('<?xml version="1.0" encoding="GB2312"?>', 0xce, 0xbb),
      decode('\uFEFF.encoding = "GBK"\n', 0xce, 0xbb),
      decode('annotation = "encoding=GBK"\n', 0xce, 0xbb),
      decode('<?xml version="1.0" encoding="utf-16"?>', 0xce, 0xbb),
      decode('.encoding = "windows-1252"\n', 0xe4),
      decodeDescriptor(Buffer.from("\uFEFFλ", "utf16le").swap16(), "a.vmx"),
    ],
    ["位", "位", "λ", "λ", "λ", "ä", "λ"],
  );
  assert.throws(() => decode('.encoding = "unheard-of"\n'), /"a.vmx" .* encoding unheard-of is not known/);
  assert.throws(() => decode('.encoding = "UTF-8"\n', 0xe4), /"a.vmx" .* line 2 is not UTF-8/);
  assert.throws(() => decode('.encoding = "GBK"\n', 0xff), /line 2 is not GBK/);
});
