// SPDX-License-Identifier: GPL-2.0-or-later
/** The profile windows11, several CD drives and changes of firmware, from flags and files to XML. */
import assert from "node:assert/strict";
import { VmdefSchema } from "../../../../lib/api/schema/vms.ts";
import { withBase } from "../../../../lib/cli/definition/base.ts";
import { type DefinitionFlags, definitionFromFlags } from "../../../../lib/cli/definition/flags.ts";
import { definitionTree } from "../../../../lib/cli/definition/print.ts";
import { readDefinition } from "../../../../lib/cli/definition/read.ts";
import { editDomainXml } from "../../../../lib/domain_xml/edit/edit.ts";
import { machineInXml } from "../../../../lib/domain_xml/machine.ts";
import { buildDomainXml, type DomainContext, parseDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { withRemovedSettings } from "../../../../lib/model/definition/settings.ts";
import { DiskBus, Firmware, NetModel } from "../../../../lib/model/enums.ts";
import { vcpus, type Vmdef } from "../../../../lib/model/vm.ts";
import { firmwareObstacles, guestWarnings } from "../../../../lib/vm/changes/firmware_change.ts";
import { fixture } from "../../../support/fixtures.ts";
import { secureBootConsent } from "../../../../lib/model/definition/firmware.ts";
import { withoutIds } from "../../../../lib/model/definition/identity.ts";

const CONTEXT: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
};
const UUID = "6b1f9bfe-6e3e-4f0e-9f3e-000000000001";
const FLAGS = { name: "w", os: "windows11", net: ["bridge=br0"] };
const FILE = { name: "w", os: "windows11", disks: [{ size: "64GiB" }], nets: [{ bridge: "br0" }] };
const WIN = definitionFromFlags(FLAGS);
const PLAIN = definitionFromFlags({ ...FLAGS, os: "windows", memory: "4GiB", disk: ["64GiB"] });

function hardware({ cpudef, memory, firmware, secure_boot, tpm, osdisk, nets }: Vmdef): readonly unknown[] {
  return [vcpus(cpudef), memory.total, firmware, secure_boot, tpm, osdisk.bus, osdisk.size, nets[0]?.model];
}

function updated(xml: string, flags: DefinitionFlags): string {
  const { def } = parseDomainXml(xml);
  return editDomainXml(
    xml,
    withoutIds(withRemovedSettings(definitionFromFlags(flags, def, def), def)),
    CONTEXT,
  );
}

Deno.test("windows11 is the same VM by flags, a file, a preset and the API", async () => {
  assert.deepEqual(hardware(WIN), [2, 4096, Firmware.uefi, true, true, DiskBus.sata, 65536, NetModel.e1000e]);
  assert.deepEqual([WIN.genid, PLAIN.genid], ["auto", "auto"]);
  assert.deepEqual(readDefinition(FILE, ""), WIN);
  assert.deepEqual(
    hardware(readDefinition({ ...FILE, os: "other" }, "", { os: "windows11" })),
    hardware(WIN),
  );
  for (const [preset, own] of [[{ os: "windows11" }, {}], [{}, { os: "windows11" }]]) {
    const flags = { ...preset, net: FLAGS.net, disk: ["64GiB"] };
    const library = {
      preset: () => Promise.resolve(flags),
      images: assert.fail,
      poolPath: assert.fail,
      userData: () => assert.fail(),
    };
    assert.deepEqual(
      readDefinition(await withBase({ name: "w", preset: "p", ...own }, "", library, true), ""),
      WIN,
    );
  }
  const request = {
    name: "w",
    os: "windows11",
    cpudef: { model: "host-model" },
    memory: WIN.memory,
    osdisk: { ...WIN.osdisk, bus: undefined },
    nets: [{ name: "br0", nettype: 1 }],
  };
  assert.deepEqual(VmdefSchema.parse(request), WIN);
  assert.deepEqual(guestWarnings(WIN, undefined), []);
  assert.match(buildDomainXml(UUID, WIN, CONTEXT), /name=.windows. profile=.windows11.*<hyperv.*localtime/s);
});

Deno.test("choices outrank the profile, also after an export", () => {
  const def = definitionFromFlags({
    ...FLAGS,
    cpus: "1",
    tpm: false,
    secureBoot: false,
    disk: ["9GiB,bus=virtio"],
  });
  assert.deepEqual(readDefinition(definitionTree(def), ""), def);
  assert.deepEqual(readDefinition(def, ""), def);
  assert.deepEqual(VmdefSchema.parse(def), def);
  assert.equal(
    guestWarnings(def, undefined)[0]?.message,
    "Windows 11 needs Secure Boot, a TPM, 2 vCPUs, a disk of 64 GiB",
  );
  assert.deepEqual(guestWarnings(def, def), []);
});

Deno.test("windows keeps its hardware and warns, and later devices of windows11 have drivers", () => {
  assert.deepEqual(hardware(PLAIN), [1, 4096, 0, undefined, undefined, 0, 65536, 0]);
  assert.match(JSON.stringify(guestWarnings(PLAIN, undefined)), /--os windows11.*virtio disk, virtio NIC/);
  const added = (base: Vmdef): readonly unknown[] => {
    const def = definitionFromFlags({ disk: ["1GiB"], net: ["bridge=br1"] }, base, base);
    return [def.disks[0]?.bus, def.nets[1]?.model, guestWarnings(def, base).length];
  };
  assert.deepEqual(added(WIN), [DiskBus.sata, NetModel.e1000e, 0]);
  assert.deepEqual(added({ ...PLAIN, os: "windows11" }), [DiskBus.virtioBlk, NetModel.virtio, 0]);
  assert.deepEqual(added({ ...WIN, os: "windows" }), [DiskBus.virtioBlk, NetModel.virtio, 1]);
});

Deno.test("--cdrom keeps a CD that --disk adds, and fills a drive that it adds empty", () => {
  const media = (cdrom: string[], cd: string, base?: Vmdef): string => {
    const flags = base ? { cdrom, disk: [cd] } : { ...FLAGS, cdrom, disk: ["64GiB", cd] };
    return definitionFromFlags(flags, base, base).disks.map(({ path }) => path.slice(-5, -4)).join();
  };
  const drivers = "/vms/ds/d.iso,device=cdrom";
  assert.equal(media(["a"], drivers), "a,d");
  assert.equal(media(["a", "b"], "/vms/ds/d.iso"), "a,b,d");
  assert.equal(media(["cdrom1=a"], drivers), "d,a");
  assert.equal(media(["/vms/ds/d.iso"], drivers), "d");
  assert.equal(media(["a"], "path=,device=cdrom"), "a");
  assert.equal(media(["b"], drivers, definitionFromFlags({ ...FLAGS, cdrom: ["a"] })), "b,d");
});

Deno.test("each --cdrom has its own drive, which keeps its place", () => {
  let xml = buildDomainXml(UUID, definitionFromFlags({ ...FLAGS, cdrom: ["a", "b"] }), CONTEXT);
  const ids = parseDomainXml(xml).def.disks.map(({ id }) => id);
  const after = (flags: DefinitionFlags): string => {
    xml = updated(xml, flags);
    return parseDomainXml(xml).def.disks.map(({ id, path }) => `${ids.indexOf(id)}${path.slice(-5, -4)}`)
      .join();
  };
  assert.equal(after({ cdrom: ["cdrom1=c"] }), "0a,1c");
  assert.equal(after({ cdrom: ["none"] }), "0,1c");
  assert.equal(after({ cdrom: ["c", "none"] }), "0c,1");
  assert.equal(after({ cdrom: ["cdrom2=d"] }), "0c,1,-1d");
  assert.equal(after({ removeDisk: ["cdrom0"] }), "1,-1d");
  assert.throws(
    () => after({ cdrom: ["cdrom3=e"] }),
    (error) => /next drive is cdrom2/.test(Object(error).issues[0].message),
  );
  assert.throws(
    () => after({ cdrom: ["a", "cdrom0=e"] }),
    (error) => /twice/.test(Object(error).issues[0].message),
  );
});

Deno.test("a VM goes from BIOS to Secure Boot and back with the same devices", () => {
  const bios = fixture("domain_xml/libvirt-9.0/bios-inactive.xml");
  const { def } = parseDomainXml(bios);
  const secure = updated(bios, { secureBoot: true });
  assert.deepEqual(parseDomainXml(secure).def, { ...def, firmware: Firmware.uefi, secure_boot: true });
  assert.doesNotMatch(secure, /address type=.pci|pci-root|piix|<bios/);
  const back = updated(secure, { firmware: "bios" });
  assert.deepEqual(parseDomainXml(back).def, def);
  assert.deepEqual([secure, back].map(machineInXml), ["q35", "pc-i440fx-7.2"]);
  const chosen = fixture("domain_xml/libvirt-12.8/uefi-inactive.xml");
  assert.doesNotMatch(updated(chosen, { secureBoot: true }), /OVMF/);
});

Deno.test("firmware never changes by omission", () => {
  assert.equal(readDefinition(FILE, "", { old: PLAIN }).firmware, Firmware.bios);
  assert.equal(readDefinition({ ...FILE, os: "other", memory: "1GiB" }, "", { old: WIN }).secure_boot, true);
  assert.equal(definitionFromFlags({ os: "windows11" }, PLAIN, PLAIN).firmware, Firmware.bios);
  const uefi = { ...PLAIN, firmware: Firmware.uefi };
  assert.match(firmwareObstacles(PLAIN, uefi)[0]?.message ?? "", /also send secure_boot: false/);
  assert.deepEqual(firmwareObstacles(withRemovedSettings(PLAIN, uefi), uefi), []);
  const secure = { ...uefi, secure_boot: true };
  for (const def of [PLAIN, uefi]) {
    const request = { ...def, secure_boot: false };
    assert.match(firmwareObstacles(request, secure)[0]?.message ?? "", /it has Secure Boot/);
    assert.deepEqual(firmwareObstacles(request, secure, secureBootConsent(def, secure).dropsecureboot), []);
  }
});
