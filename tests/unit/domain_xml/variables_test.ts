// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { variablesFile, withVariablesFile } from "../../../lib/domain_xml/copies/variables.ts";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { parseFirmware } from "../../../lib/domain_xml/parse.ts";
import { hasSecureBoot } from "../../../lib/domain_xml/trusted_boot.ts";
import { readXml } from "../../../lib/domain_xml/xml/read.ts";
import { Firmware } from "../../../lib/model/enums.ts";
import { fixture } from "../../support/fixtures.ts";

const SHARED = "/vms/ds/nvram/x.fd";

/** The parts of a definition that determine its variables file. Undefined if it has none. */
const CASES: readonly (readonly [os: string, file: string | undefined])[] = [
  ["<os><type>hvm</type></os>", undefined],
  ["<os firmware='bios'><type>hvm</type></os>", undefined],
  ["<os firmware='efi'><type>hvm</type></os>", "/var/lib/libvirt/qemu/nvram/web_VARS.fd"],
  ["<os><loader type='rom'>/x</loader></os>", undefined],
  ["<os><loader type='pflash'>/x</loader></os>", "/var/lib/libvirt/qemu/nvram/web_VARS.fd"],
  ["<os firmware='efi'><loader stateless='yes'/></os>", undefined],
  ["<os firmware='efi'><nvram>/vms/ds/nvram/a.fd</nvram></os>", "/vms/ds/nvram/a.fd"],
  ["<os><loader type='pflash'>/x</loader><nvram template='/t'>/a</nvram></os>", "/a"],
  ["<os firmware='efi'><nvram type='file'><source file='/b'/></nvram></os>", "/b"],
  ["<os firmware='efi'><nvram type='network'><source protocol='nbd'/></nvram></os>", undefined],
  ["<os firmware='efi'><loader type='rom'>/usr/share/ovmf/OVMF.amdsev.fd</loader></os>", undefined],
  ["<os firmware='efi'><loader>/usr/share/ovmf/OVMF.fd</loader></os>", undefined],
  ["<os firmware='efi'><loader secure='no'/></os>", "/var/lib/libvirt/qemu/nvram/web_VARS.fd"],
  ["<os><loader type='pflash' readonly='no'>/x</loader></os>", undefined],
  ["<os><loader type='rom'>/x</loader><varstore template='/t' path='/c.json'/></os>", "/c.json"],
  ["<os firmware='efi'><varstore/></os>", "/var/lib/libvirt/qemu/varstore/web.json"],
];

for (const [os, file] of CASES) {
  Deno.test(`UEFI variables of ${os}: ${file ?? "none"}`, () => {
    const xml = `<domain type='qemu'>\n  <name>web</name>\n  ${os}\n</domain>`;
    assert.equal(variablesFile(xml), file);
    if (file !== undefined) assert.equal(variablesFile(withVariablesFile(xml, SHARED)), SHARED);
  });
}

Deno.test("moving the UEFI variables changes nothing else in a definition", () => {
  const xml = fixture("domain_xml/libvirt-9.0/uefi-inactive.xml");
  const edited = withVariablesFile(xml, SHARED);
  assert.equal(variablesFile(edited), SHARED);
  assert.equal(edited.replace(/\s*<nvram>[^<]*<\/nvram>/, ""), xml);
});

Deno.test("a varstore keeps its form and its template when it moves", () => {
  const xml =
    "<domain><os><loader type='rom'>/x</loader><varstore template='/t' path='/c.json'/></os></domain>";
  assert.equal(withVariablesFile(xml, SHARED).replaceAll(`"`, "'"), xml.replace("/c.json", SHARED));
});

Deno.test("a varstore or a ROM of edk2 is UEFI, also in migratable XML", () => {
  const os = (content: string) => readXml(`<os>${content}</os>`, "os");
  const secure = os("<loader type='rom'>/x</loader><varstore template='/usr/share/edk2/vars.secboot.json'/>");
  assert.equal(parseFirmware(secure), Firmware.uefi);
  assert.ok(hasSecureBoot(secure));
  assert.equal(
    parseFirmware(os("<loader type='rom'>/usr/share/ovmf/OVMF.amdsev.fd</loader>")),
    Firmware.uefi,
  );
  assert.equal(parseFirmware(os("<loader type='rom'>/usr/share/edk2/seabios.bin</loader>")), Firmware.bios);
});

Deno.test("a varstore is trusted only where UEFI variables belong", () => {
  const found = (attributes: string) =>
    reachesOut(
      `<domain><os><loader type='rom'>/usr/share/ovmf/OVMF.fd</loader><varstore ${attributes}/></os></domain>`,
      { emulators: [], allowsDevice: () => false },
    );
  assert.deepEqual(found(`template='/usr/share/edk2/vars.json' path='${SHARED}'`), []);
  assert.deepEqual(found("path='/var/lib/libvirt/qemu/varstore/web.json'"), []);
  for (
    const bad of ["path='/etc/web.json'", "path='/vms/ds/a.qcow2'", "path='a'", "template='/etc/a.json'"]
  ) {
    assert.equal(found(bad).length, 1, bad);
  }
});
