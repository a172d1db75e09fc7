// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { operationMetadata } from "../../../lib/domain_xml/metadata.ts";
import { buildDomainXml } from "../../../lib/domain_xml/mod.ts";
import { seedDeviceXml } from "../../../lib/domain_xml/seed.ts";
import { type Operation, RECORDED_OPERATIONS } from "../../../lib/model/operation.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { parseWithoutIds } from "../../support/without_ids.ts";

const UUID = "6b1f9bfe-6e3e-4f0e-9f3e-000000000001";

const CONTROLLER = '<controller type="scsi" index="0" model="virtio-scsi"/>';

Deno.test("the seed is a read-only CD-ROM on scsi controller 0", () => {
  assert.equal(
    seedDeviceXml(UUID, `<domain><devices>${CONTROLLER}</devices></domain>`),
    `<disk type="file" device="cdrom">
  <driver name="qemu" type="raw" cache="none"/>
  <source file="/vms/ds/ci/${UUID}/seed.iso"/>
  <target dev="sdz" bus="scsi"/>
  <readonly/>
  <address type="drive" controller="0" bus="0" target="0" unit="0"/>
</disk>
`,
  );
});

Deno.test("in a VM of another tool the seed has a free place on a controller that is there", () => {
  const drive = (bus: string, channel: number, unit: number) =>
    `<disk><target dev="x" bus="${bus}"/><address type="drive" controller="0" bus="${channel}" target="0" unit="${unit}"/></disk>`;
  const place = (devices: string, machine = "") => {
    const os = `<os><type machine="${machine}">hvm</type></os>`;
    const xml = seedDeviceXml(UUID, `<domain>${os}<devices>${devices}</devices></domain>`);
    assert.equal(seedDeviceXml(UUID, `<domain>${os}<devices>${devices}${xml}</devices></domain>`), xml);
    const [, dev, bus, channel, unit] =
      /dev="(\w+)" bus="(\w+)"[^]* bus="(\d)" target="0" unit="(\d)"/.exec(xml) ?? [];
    return [dev, bus, channel, unit].join(" ");
  };
  const ide = '<controller type="ide" index="0"/>';
  const sata = '<controller type="sata" index="0"/>';
  assert.equal(place(CONTROLLER + drive("scsi", 0, 0)), "sdz scsi 0 1");
  assert.equal(place(sata + drive("sata", 0, 0) + drive("sata", 0, 1)), "sdz sata 0 2");
  assert.equal(place(CONTROLLER.replace("virtio-scsi", "lsilogic") + ide), "hdz ide 1 1");
  assert.equal(place(ide + drive("ide", 1, 1) + drive("ide", 0, 0)), "hdz ide 1 0");
  assert.equal(place("", "pc-i440fx-7.2"), "hdz ide 1 1");
  assert.equal(place("", "virt-7.2"), "sdz scsi 0 0");
});

Deno.test("the seed is not part of a definition", () => {
  const data =
    `<disk type="file" device="disk"><source file="/vms/ds/a.raw"/><target dev="vda" bus="virtio"/></disk>`;
  const { def } = parseWithoutIds(`<domain><devices>${seedDeviceXml(UUID, "")}${data}</devices></domain>`);
  assert.deepEqual([def.osdisk, def.disks], [disk("/vms/ds/a.raw"), []]);
});

const OPERATIONS: readonly Operation[] = RECORDED_OPERATIONS.map((op, index) => ({
  op,
  ts: 1_781_000_000_000 + index,
  te: index,
  status: "failed",
  msg: ` "${op}" & <more>\nlines\t😀 `,
}));

Deno.test("a new definition keeps the records of operations", () => {
  const context = {
    arch: "i686",
    domainType: "test",
    libvirtVersion: 9_000_000,
    capabilities: undefined,
  } as const;
  const xml = buildDomainXml(UUID, SMALL_VMDEF, context, OPERATIONS);
  assert.deepEqual(parseWithoutIds(xml).operations, OPERATIONS);
});

Deno.test("each kind of operation has its own place, and is read back unchanged", () => {
  const records = OPERATIONS.map(operationMetadata);
  assert.equal(new Set(records.map(({ uri }) => uri)).size, OPERATIONS.length);
  assert.equal(records[0]?.uri, "virtx-op-VmBoot");
  // This is how virDomainSetMetadata stores it: the key is the element's prefix, bound to the uri.
  const stored = records.map(({ uri, key, xml }) =>
    xml.replace("<data-op>", `<${key}:data-op xmlns:${key}="${uri}">`).replace(
      "</data-op>",
      `</${key}:data-op>`,
    )
  );
  const parsed = parseWithoutIds(`<domain><metadata>${stored.join("")}</metadata></domain>`);
  assert.deepEqual(parsed.operations, OPERATIONS);
});
