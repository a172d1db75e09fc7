// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DomainSchema } from "../../../lib/domain_xml/host/schema.ts";
import { lossesOf, settingsIn, withoutUnknown } from "../../../lib/domain_xml/host/unknown_settings.ts";
import { fixture } from "../../support/fixtures.ts";

const NEWER = fixture("domain_xml/libvirt-12.8/uefi-inactive.xml");

Deno.test("this libvirt's schema knows what libvirt prints, and no setting with another name", async () => {
  const schema = await DomainSchema.read((name) => Deno.readTextFile(`/usr/share/libvirt/schemas/${name}`));
  const strip = (xml: string) => withoutUnknown(xml, (path) => schema.knows(path));
  for (const name of ["bios-inactive", "uefi-inactive", "uefi-live", "foreign"]) {
    const xml = fixture(`domain_xml/libvirt-9.0/${name}.xml`);
    assert.deepEqual(strip(xml), { xml, lost: [] });
    for (const path of settingsIn(xml)) assert.equal(schema.knows(`${path}_`), false, path);
  }
  assert.deepEqual(strip(NEWER).lost, []);
  assert.deepEqual(strip(NEWER.replace("<acpi/>", "<acpi/><future on='1'><more/></future>")), {
    xml: strip(NEWER).xml,
    lost: ["features/future"],
  });
});

Deno.test("a pattern that is not understood allows anything in its element", async () => {
  for (
    const pattern of ["<ref name='missing'/>", "<externalRef href='a'/>", "<element><anyName/></element>"]
  ) {
    const domain = `<element name='domain'><element name='os'>${pattern}</element></element>`;
    const grammar = `<grammar><define name='domain'>${domain}</define></grammar>`;
    const schema = await DomainSchema.read(() => Promise.resolve(grammar));
    assert.deepEqual([schema.knows("os/a/@b"), schema.knows("cpu")], [true, false]);
  }
});

Deno.test("a VM is refused rather than lose its data, its firmware, a device or its isolation", () => {
  const isKnown = (path: string): boolean => !/@format|@clusters|dataStore|profile|pstore|future/.test(path);
  const losses = (xml: string) => lossesOf(withoutUnknown(xml, isKnown).lost, "libvirt");
  assert.deepEqual(losses(NEWER), {});
  const devices = [
    "<pstore/>",
    "<disk><source><dataStore/></source></disk>",
    "<disk><backingStore><backingStore><source><dataStore/></source></backingStore></backingStore></disk>",
    "<tpm><backend><profile name='default-v1'/></backend></tpm>",
    "<interface><vlan future='1'/></interface>",
  ];
  const definitions = [
    NEWER.replace("format='raw'", "format='qcow2'"),
    NEWER.replace("clusters='1'", "clusters='2'"),
    ...devices.map((device) => NEWER.replace("<devices>", `<devices>${device}`)),
  ];
  for (const xml of definitions) assert.match(losses(xml).refusal ?? "", /^it needs settings/);
});
