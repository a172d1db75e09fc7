// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { pendingChanges } from "../../../lib/domain_xml/live/plan.ts";
import { hasDevice, type MappedSource, withMappedDevices } from "../../../lib/domain_xml/mappings.ts";
import { buildDomainXml, parsePlatform } from "../../../lib/domain_xml/mod.ts";
import { needsInXml } from "../../../lib/domain_xml/checks/needs.ts";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { withRemovedSettings } from "../../../lib/model/definition/settings.ts";
import { validateVmdef } from "../../../lib/model/definition/validate.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { TUNED_VMDEF as FULL, UNTUNED_VMDEF as PLAIN } from "../../support/tuned_vmdef.ts";
import { parseWithoutIds } from "../../support/without_ids.ts";

const KVM: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 11_000_000,
  capabilities: undefined,
};
const read = (xml: string) => parseWithoutIds(xml).def;
const built = (def: Vmdef) => buildDomainXml("6b1f9bfe-6e3e-4f0e-9f3e-000000000011", def, KVM);
const edited = (xml: string, def: Vmdef) => editDomainXml(xml, def, KVM);
const unsized = (def: Vmdef) => ({ ...def, osdisk: { ...def.osdisk, size: 0 } });
const reaching = (xml: string) => reachesOut(xml, { emulators: [], allowsDevice: () => false });

Deno.test("the hardware is read as it was written, kept unless it is named, and removed without a trace", () => {
  assert.deepEqual(validateVmdef(FULL), []);
  assert.deepEqual(read(built(FULL)), unsized(FULL));
  assert.deepEqual(read(edited(built(PLAIN), FULL)), unsized(FULL));
  assert.equal(edited(built(FULL), PLAIN), built(FULL));
  for (const xml of [built(FULL), edited(built(PLAIN), FULL)]) assert.doesNotMatch(xml, / iothread=/);
  const removed = edited(built(FULL), withRemovedSettings(PLAIN, FULL));
  assert.deepEqual(read(removed), unsized(PLAIN));
  assert.match(removed, / iothread="1"/);
  assert.doesNotMatch(removed, /cputune|cpuset|<feature |sysinfo|hostdev|<page |data-features|detect_zeroes/);
  assert.equal(
    read(edited(built(FULL), { ...PLAIN, memory: { total: 2048, hp: false } })).hugepage_size,
    undefined,
  );
});

Deno.test("what other tools have tuned outlasts an update, also of a setting beside it", () => {
  const theirs = [
    '<vcpupin vcpu="0" cpuset="7"/>',
    "<global_period>30000</global_period><global_quota>10000</global_quota>",
    '<feature policy="force" name="pcid"/>',
    '<bios><entry name="vendor">Acme</entry></bios>',
    'cache="unsafe"',
    'type="vmvga"',
  ] as const;
  const xml = built(PLAIN)
    .replace(
      "<os>",
      `<cputune>${theirs[0]}${theirs[1]}</cputune><sysinfo type="smbios">${theirs[3]}</sysinfo><os>`,
    )
    .replace("<topology", `${theirs[2]}<topology`).replace('cache="none"', theirs[4])
    .replace('type="virtio" heads', `${theirs[5]} heads`);
  assert.equal(read(xml).cpu_quota, 34);
  const after = edited(xml, {
    ...PLAIN,
    name: "two",
    cpu_shares: 50,
    cpu_features: ["+aes"],
    smbios: { sku: "1" },
  });
  for (const part of theirs) assert.ok(after.includes(part), part);
  assert.deepEqual(needsInXml(edited(after, { ...PLAIN, cpu_pin: "5-6" })), ["cpus:5-7", "feature:aes"]);
  const connected = built({ ...PLAIN, serial_ports: 2 }).replace(
    '<serial type="pty"/>',
    '<serial type="tcp"/>',
  );
  assert.throws(() => edited(connected, { ...PLAIN, serial_ports: 1 }), { kind: "conflict" });
});

Deno.test("each wrong value is refused by the name of its field", () => {
  const wrong: readonly Partial<Vmdef>[] = [
    ...["5-2", "1,", "^3", "9000"].map((cpu_pin) => ({ cpu_pin })),
    ...[["aes"], ["+aes", "-aes"], ["+a,b=on"]].map((cpu_features) => ({ cpu_features })),
    ...[{ serial: "/etc/shadow" }, { oem: ["a\nb"] }].map((smbios) => ({ smbios })),
    ...[["../x"], ["a", "a"]].map((mappings) => ({ mappings })),
    { cpu_shares: 1 },
    { serial_ports: 5 },
    { hugepage_size: 2 },
    { hugepage_size: 1024, memory: { total: 1536, hp: true } },
    { hugepage_size: 1024, memory: { total: 1024, hp: false } },
  ];
  for (const part of wrong) {
    const def = { ...PLAIN, ...part };
    assert.deepEqual(validateVmdef(def, PLAIN).map(({ field }) => field), Object.keys(part).slice(0, 1));
    assert.deepEqual(validateVmdef({ ...def, name: "two" }, def), [], "what a VM has already may stay");
  }
});

Deno.test("a guest gets each setting at its next start, and the features that libvirt adds are no change", () => {
  assert.deepEqual(
    pendingChanges(built(PLAIN), built(FULL)).map(({ field }) => field).sort(),
    // Deletion protection and freezing are nothing that a guest has.
    [
      "disks",
      ...Object.keys(FULL).filter((key) =>
        !(key in PLAIN) && !["deletion_protection", "fs_freeze"].includes(key)
      ),
    ].sort(),
  );
  const expanded = built(FULL).replace("<topology", '<feature policy="require" name="hypervisor"/><topology');
  assert.deepEqual(pendingChanges(expanded, built(FULL)), []);
});

Deno.test("a definition with mappings is trusted and can move; the XML of its guest is neither", () => {
  const xml = built(FULL);
  assert.deepEqual([reaching(xml), parsePlatform(xml).bound, parsePlatform(xml).unmovable], [[], [], []]);
  const card: MappedSource = { kind: "pci", source: "0000:03:00.0" };
  const live = withMappedDevices(
    xml,
    new Map([["gpu", card], ["data", { kind: "directory", source: "/srv/a" }]]),
  );
  assert.equal(reaching(live).length, 2);
  assert.match(parsePlatform(live).unmovable.join(), /mapping "gpu".*mapping "data"/);
  assert.deepEqual(
    [hasDevice(live, card), hasDevice(live, { ...card, source: "0000:03:00.1" })],
    [true, false],
  );
  assert.doesNotMatch(withMappedDevices(live, new Map()), /<hostdev|<filesystem/);
});

Deno.test("the placeholder for mappings hides nothing of the host", () => {
  const forgeries = [
    ['type="mdev"', 'type="pci"'],
    ["<source>", '<source><address uuid="6b1f9bfe-6e3e-4f0e-9f3e-000000000012"/>'],
    ["</hostdev>", "<source/></hostdev>"],
    ["</hostdev>", '<rom file="/etc/shadow"/></hostdev>'],
    ["<address uuid", '<address xmlns:a="a" a:uuid="6b1f9bfe-6e3e-4f0e-9f3e-000000000012" uuid'],
  ] as const;
  for (const [from, to] of forgeries) assert.equal(reaching(built(FULL).replace(from, to)).length, 1, to);
});
