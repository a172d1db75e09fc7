// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { exposuresOf, precautionsFor, streamExposures } from "../../../lib/domain_xml/checks/exposure.ts";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { withoutTrim } from "../../../lib/domain_xml/devices/ata_trim.ts";
import { withoutScsiThreads } from "../../../lib/domain_xml/threadless.ts";
import { beyondFence } from "../../../lib/features/ha/server/fence/pool_reach.ts";
import { versionNumber } from "../../../lib/model/version_number.ts";

const domain = (...disks: string[]) =>
  `<domain type='kvm'><name>web</name><devices>${disks.join("")}</devices></domain>`;
const disk = (bus: string, { driver = "", more = "", device = "disk" } = {}) =>
  `<disk type='file' device='${device}'><driver type='qcow2' ${driver}/><target bus='${bus}'/>${more}</disk>`;

const SATA = disk("sata", { more: "<alias name='ua-first'/>" });
const FOREIGN_IDE = disk("ide", { more: "<address type='drive' controller='0' bus='1' unit='0'/>" });
const LIMIT = "<iotune><read_iops_sec>50</read_iops_sec></iotune>";
const THROTTLED = domain(disk("virtio", { driver: "iothread='1'", more: LIMIT }));
const on = (version: string, xml: string) => ({ xml, qemuVersion: versionNumber(version) });

function verdict(...parameters: Parameters<typeof exposuresOf>): string {
  return exposuresOf(...parameters).map(({ defect, remedy }) => `${defect}: ${remedy.text}`).join("\n");
}

Deno.test("a guest that is offered TRIM on SATA or IDE is exposed until it is restarted", () => {
  const exposed = "qemu_ata_trim_deadlock: run virtx vm restart";
  for (const xml of [domain(SATA), domain(FOREIGN_IDE)]) {
    assert.equal(verdict(on("7.2.22", xml)), exposed);
    assert.equal(verdict(on("10.0.11", xml)), "");
  }
  const unchanged = [
    disk("sata", { device: "cdrom" }),
    disk("virtio"),
    disk("sata", { more: "<blockio discard_granularity='0'/>" }),
  ];
  assert.equal(withoutTrim(domain(...unchanged)), domain(...unchanged));
});

Deno.test("withoutTrim names each disk as libvirt will, and keeps the overrides of other tools", () => {
  const theirs = "<qemu:override><qemu:device alias='ua-nic'/></qemu:override></domain>";
  const hidden = withoutTrim(domain(SATA, FOREIGN_IDE).replace("</domain>", theirs));
  assert.deepEqual([...hidden.matchAll(/device alias=.([\w-]+)/g)].map(([, alias]) => alias), [
    "ua-nic",
    "ua-first",
    "ide0-1-0",
  ]);
  assert.equal(withoutTrim(hidden), hidden);
});

Deno.test("a guest without TRIM is trusted and can be fenced, but no other override is trusted", () => {
  const reach = { emulators: [], allowsDevice: () => false };
  const hidden = withoutTrim(domain(SATA, FOREIGN_IDE));
  assert.deepEqual(reachesOut(hidden, reach), []);
  assert.equal(beyondFence(hidden, [], []), beyondFence(domain(SATA, FOREIGN_IDE), [], []));
  const altered = [
    hidden.replace("discard_granularity", "drive"),
    hidden.replace(/value=.0./, "value='/etc/shadow'"),
    hidden.replace("</qemu:frontend>", "<qemu:property name='romfile' value='x'/></qemu:frontend>"),
    hidden.replace("<qemu:override", "<qemu:override xmlns:qemu='other'"),
  ];
  for (const xml of altered) {
    assert.deepEqual(reachesOut(xml, reach), [
      "<qemu:override> is not an element of libvirt",
    ]);
  }
});

Deno.test("a start avoids each defect of its QEMU, and names what that costs", () => {
  const discarding = (bus: string) => disk(bus, { driver: "discard='unmap'" });
  const cases = [
    [domain(SATA), []],
    [THROTTLED, []],
    [domain(discarding("virtio")), [/^its qcow2 disks do not discard/]],
    [domain(discarding("sata")), [/^its SATA and IDE disks do not discard/, /^its qcow2 disks/]],
  ] as const;
  for (const [xml, costs] of cases) {
    assert.match(verdict(on("7.2.22", xml)), /run virtx vm restart$/);
    const precautions = precautionsFor(on("7.2.22", xml));
    assert.equal(verdict(on("7.2.22", precautions.reduce((safer, { avoid }) => avoid(safer), xml))), "");
    const warnings = precautions.flatMap(({ warning }) => warning?.text ?? []);
    assert.equal(warnings.length, costs.length);
    for (const [at, cost] of costs.entries()) assert.match(warnings[at] ?? "", cost);
    assert.deepEqual(precautionsFor(on("10.0.11", xml)), []);
  }
  assert.deepEqual(precautionsFor(on("7.2.22", domain(discarding("virtio").replace("qcow2", "raw")))), []);
});

Deno.test("a job only counts the defects that it triggers", () => {
  const throttled = on("7.2.22", THROTTLED);
  assert.match(verdict(throttled, "backup"), /^qemu_throttled_job/);
  assert.equal(verdict(throttled, "drain"), "");
  assert.equal(verdict(on("7.2.22", domain(disk("virtio", { driver: "discard='unmap'" }))), "backup"), "");
});

Deno.test("withoutScsiThreads only takes the thread from the controllers of the named disks", () => {
  const scsiDisk = (dev: string, index: number) =>
    `<disk><target dev='${dev}' bus='scsi'/><address controller='${index}'/></disk>` +
    `<controller type='scsi' index='${index}'><driver iothread='${index}'/></controller>`;
  const virtio = "<disk><driver iothread='3'/><target dev='vdc' bus='virtio'/></disk>";
  const xml = withoutScsiThreads(domain(scsiDisk("sda", 1), scsiDisk("sdb", 2), virtio), ["sdb", "vdc"]);
  assert.deepEqual(xml.match(/iothread=.\d/g), ["iothread='1", "iothread='3"]);
});

Deno.test("a guest whose disk is being filled is exposed if its libvirt ignores the block of statistics", () => {
  const defects = (qemu: string, libvirt: string) =>
    streamExposures(on(qemu, domain()), versionNumber(libvirt)).map((one) => one.defect);
  assert.deepEqual(defects("10.2.1", "12.0"), ["qemu_stream_query"]);
  assert.deepEqual(defects("10.0.2", "11.3"), []);
  assert.deepEqual(defects("10.2.2", "12.0"), []);
});
