// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { hardwareNeedsIn, hardwareNeedsInXml } from "../../../lib/domain_xml/checks/hardware_needs.ts";
import { withOfferedChipset, withSubstitutes } from "../../../lib/domain_xml/copies/substitutes.ts";
import { machineInXml } from "../../../lib/domain_xml/machine.ts";
import { buildDomainXml, type DomainContext } from "../../../lib/domain_xml/mod.ts";
import { missingInReplies } from "../../../lib/libvirt/device_probe.ts";
import { learnOffer } from "../../../lib/libvirt/host_offers.ts";
import { hardwareLacks, type HostOffer } from "../../../lib/model/definition/host_offer.ts";
import { DiskBus, Firmware } from "../../../lib/model/enums.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { Offers } from "../../../lib/placement/offers.ts";
import { Placement } from "../../../lib/placement/placement.ts";
import { fixture } from "../../support/fixtures.ts";
import { host, vm } from "../../support/placement.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const MISSING = ["video:qxl", "graphics:spice", "scsi:lsilogic", "nic:vmxnet3", "sound:ac97", "driver:rbd"];

/** Shaped like RHEL 9. */
const RHEL: HostOffer = {
  arch: "x86_64",
  emulator: "/usr/libexec/qemu-kvm",
  machines: ["pc", "pc-i440fx-rhel7.6.0", "pc-q35-rhel8.6.0", "pc-q35-rhel9.4.0", "q35"],
  deprecated: ["pc", "pc-i440fx-rhel7.6.0", "pc-q35-rhel8.6.0"],
  missing: {
    pc: [...MISSING, "firmware:efi", "firmware:secure", "firmware:bios"],
    q35: [...MISSING, "bus:ide", "firmware:bios"],
  },
  lacksLoader: (path) => path.startsWith("/usr/share/OVMF/"),
};

const ON_IDE: Vmdef = { ...SMALL_VMDEF, osdisk: { ...SMALL_VMDEF.osdisk, bus: DiskBus.ide } };

function domain(machine: string, devices: string, os = "<os>", arch = "x86_64"): string {
  return `<domain type='kvm'>${os}<type arch='${arch}' machine='${machine}'>hvm</type></os>` +
    `<devices>${devices}</devices></domain>`;
}

function lacksOf(xml: string, offer: HostOffer | undefined = RHEL): string[] {
  return hardwareLacks(hardwareNeedsInXml(xml), offer).map(({ what }) => what);
}

const QXL = "<video><model type='qxl' vram='65536' primary='yes'/><address type='pci' slot='1'/></video>";
const RBD = "<disk><driver type='raw'/><source protocol='rbd'/><target bus='virtio'/></disk>";
const EFI = "<os firmware='efi'>";

Deno.test("hardwareLacks names what a host is known to lack", () => {
  const cases: [string, string[]][] = [
    [domain("q35", QXL), ["the video card qxl"]],
    [domain("pc-q35-7.2", RBD), ["the machine type pc-q35-7.2", "the disk driver rbd"]],
    [domain("pc", "", EFI), ["UEFI firmware for the chipset pc"]],
    [domain("q35", "<disk><target bus='ide'/></disk>", EFI), ["the disk bus ide for the chipset q35"]],
    [domain("q35", "", "<os><loader>/usr/share/OVMF/a.fd</loader>"), [
      "the firmware image /usr/share/OVMF/a.fd",
    ]],
  ];
  for (const [xml, expected] of cases) assert.deepEqual(lacksOf(xml), expected);
});

Deno.test("hardwareLacks passes whatever is not known to be missing", () => {
  const passing = [
    domain("pc-q35-7.2", `<emulator>/opt/qemu</emulator>${QXL}`),
    domain("virt", QXL, "<os>", "aarch64"),
    domain("q35", "<video><model type='future'/></video><future/>"),
    domain("pc", "", `${EFI}<loader>/usr/share/edk2/a.fd</loader>`),
    domain("q35", "<disk device='cdrom'><driver type='rbd'/><target bus='sata'/></disk>"),
    "<domain",
  ];
  for (const xml of passing) assert.deepEqual(lacksOf(xml), [], xml);
  assert.deepEqual(hardwareLacks(hardwareNeedsInXml(domain("pc-q35-1.0", QXL)), undefined), []);
  // A request leaves the chipset to the host.
  assert.deepEqual(hardwareLacks(hardwareNeedsIn({ ...SMALL_VMDEF, firmware: Firmware.uefi }), RHEL), []);
  assert.deepEqual(hardwareLacks(hardwareNeedsIn(ON_IDE), RHEL), []);
});

Deno.test("withSubstitutes replaces what holds no data, and leaves the rest to be refused", () => {
  const devices =
    `${QXL}<video><model type='qxl'/></video><graphics type='spice'/><audio id='1' type='spice'/>
    <channel type='spicevmc'/><redirdev bus='usb' type='spicevmc'/><controller type='scsi' model='lsilogic'/>
    <interface type='bridge'><model type='vmxnet3'/></interface><sound model='ac97'/>${RBD}`;
  const { xml, warnings } = withSubstitutes(domain("pc-q35-7.2", devices, "<os firmware='bios'>"), {
    offer: RHEL,
  });
  assert.deepEqual(lacksOf(xml), ["the disk driver rbd"]);
  assert.deepEqual(
    warnings.map((warning) => /gets ([^;]+)/.exec(warning)?.[1]),
    ["pc-q35-rhel9.4.0", "vga", "vnc", "virtio-scsi", "e1000e", "ich9"],
  );
  assert.doesNotMatch(xml, /spice|vram/);
  assert.equal(xml.match(/<video/g)?.length, 1);
  assert.match(xml, /slot="1"/);
  assert.deepEqual(withSubstitutes(xml, { offer: RHEL }), { xml, warnings: [] });
});

Deno.test("withOfferedChipset leaves i440fx only where the VM could not run on it", () => {
  assert.deepEqual(withOfferedChipset(ON_IDE, RHEL), { def: ON_IDE, warnings: [] });
  const withoutPc = { ...RHEL, machines: ["q35"] };
  const uefi = { ...ON_IDE, firmware: Firmware.uefi, machine: "pc" };
  for (const { def, warnings } of [withOfferedChipset(uefi, RHEL), withOfferedChipset(ON_IDE, withoutPc)]) {
    assert.deepEqual([def.machine, def.osdisk.bus, warnings.length], ["q35", DiskBus.sata, 1]);
  }
});

Deno.test("a new VM avoids a deprecated machine type, unless it needs that chipset", () => {
  const machineOf = (def: Vmdef, offer: HostOffer): string | undefined => {
    const clusterMachines = new Set(offer.machines);
    const context: DomainContext = {
      ...{ arch: "x86_64", domainType: "kvm", libvirtVersion: 10_000_000, capabilities: undefined },
      ...{ offer, clusterMachines },
    };
    return machineInXml(buildDomainXml(numberedUuid(1), def, context));
  };
  assert.equal(machineOf(SMALL_VMDEF, RHEL), "pc-q35-rhel9.4.0");
  assert.equal(machineOf(SMALL_VMDEF, { ...RHEL, machines: RHEL.machines.slice(2) }), "pc-q35-rhel9.4.0");
  assert.equal(machineOf(ON_IDE, RHEL), "pc-i440fx-rhel7.6.0");
  assert.equal(machineOf({ ...SMALL_VMDEF, machine: "pc" }, RHEL), "pc-i440fx-rhel7.6.0");
  assert.equal(machineOf(SMALL_VMDEF, { ...RHEL, deprecated: [] }), "pc-i440fx-rhel7.6.0");
  assert.equal(machineOf(SMALL_VMDEF, { ...RHEL, deprecated: RHEL.machines }), "pc-i440fx-rhel7.6.0");
});

Deno.test("learnOffer reads the capabilities of libvirt 9.0", async () => {
  const offer = await learnOffer({
    capabilities: () => Promise.resolve(fixture("domain_xml/libvirt-9.0/capabilities.xml")),
    domainCapabilities: ({ machine }) =>
      Promise.resolve(fixture(`domain_xml/libvirt-9.0/domcapabilities-${machine}.xml`)),
  });
  assert.deepEqual(offer?.missing, {
    pc: ["firmware:bios", "firmware:secure", "tpm:emulator"],
    q35: ["firmware:bios", "tpm:emulator", "bus:ide"],
  });
  assert.ok(offer.deprecated.includes("pc-i440fx-1.4") && !offer.deprecated.includes("pc"));
});

Deno.test("missingInReplies trusts only what QEMU has answered", () => {
  const unknown = `{"return": "Unknown driver 'rbd'\\r\\n", "id": "rbd"}`;
  const present = `{"return": "Need all of transport, portal and target options", "id": "iscsi"}`;
  assert.deepEqual(missingInReplies(`${unknown}\n${present}`), ["driver:rbd"]);
  for (const output of ["", "null\n7", `{"error": {}, "id": "devices"}`, `{"return": [{"name": "e10`]) {
    assert.deepEqual(missingInReplies(output), []);
  }
  const missing = missingInReplies(`{"return": [{"name": "e1000e"}], "id": "devices"}`);
  assert.ok(missing.includes("nic:e1000") && !missing.includes("nic:e1000e"));
});

Deno.test("placement refuses a host by its offer, passes one without, and only ranks for a restore", () => {
  const offers = new Offers(new Map([["reduced", RHEL]]));
  const placement = new Placement([host("reduced", 64_000), host("old", 8_000)]);
  const ranking = (def: Vmdef, soft?: "replaceable") =>
    placement.rank({ ...vm("new", 1_000), lacking: offers.lacking(hardwareNeedsIn(def), soft) })
      .map(({ host, fits }) => `${host} ${fits}`);
  const qxl: Vmdef = { ...SMALL_VMDEF, video: "qxl" };
  assert.deepEqual(ranking(SMALL_VMDEF), ["reduced true", "old true"]);
  assert.deepEqual(ranking(qxl), ["old true", "reduced false"]);
  assert.deepEqual(ranking(qxl, "replaceable"), ["old true", "reduced true"]);
  const proxmox = { ...ON_IDE, firmware: Firmware.uefi, machine: "pc" };
  assert.deepEqual(ranking(proxmox, "replaceable"), ["old true", "reduced true"]);
});

Deno.test("a VM with OpenGL needs a GPU, and loses only its acceleration without one", () => {
  const offer = { ...RHEL, missing: { q35: ["gpu:opengl"] } };
  const card = "<video><model type='virtio'><acceleration accel3d='yes'/></model></video>";
  for (const display of [
    "<graphics type='egl-headless'/>",
    "<graphics type='spice'><gl enable='yes'/></graphics>",
  ]) {
    const xml = domain("q35", display + card);
    assert.deepEqual(lacksOf(xml, offer), ["a GPU for OpenGL"]);
    const fitted = withSubstitutes(xml, { offer });
    assert.match(fitted.warnings.join(), /does without 3D acceleration/);
    assert.doesNotMatch(fitted.xml, /egl|<gl|accel/);
    assert.match(fitted.xml, /<model type='virtio'/);
    assert.equal(fitted.xml.includes("spice"), display.includes("spice"));
  }
});
