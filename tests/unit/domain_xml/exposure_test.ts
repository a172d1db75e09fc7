// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { exposuresOf, streamExposures } from "../../../lib/domain_xml/checks/exposure.ts";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { withoutTrim } from "../../../lib/domain_xml/devices/ata_trim.ts";
import { withoutScsiThreads, withoutThrottledThreads } from "../../../lib/domain_xml/threadless.ts";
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
    assert.equal(verdict(on("7.2.22", xml), on("7.2.22", xml)), exposed);
    assert.equal(verdict(on("10.0.11", xml), on("10.0.2", xml)), exposed, "it still runs the old QEMU");
    assert.equal(verdict(on("10.0.11", xml), on("10.0.11", xml)), "");
    assert.equal(verdict(on("7.2.22", xml), on("7.2.22", withoutTrim(xml))), "");
    assert.equal(verdict(on("7.2.22", xml), undefined), "", "its next start is safe");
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

Deno.test("a throttled disk with an I/O thread needs modernize, and its guest a restart", () => {
  const modernized = withoutThrottledThreads(THROTTLED);
  const before = on("7.2.22", THROTTLED);
  const after = on("7.2.22", modernized);
  assert.equal(verdict(before, undefined), "qemu_throttled_job: run virtx vm modernize");
  assert.equal(
    verdict(before, before),
    "qemu_throttled_job: run virtx vm modernize, and then virtx vm restart",
  );
  assert.equal(verdict(after, before), "qemu_throttled_job: run virtx vm restart");
  assert.equal(verdict(after, after), "");
  assert.equal(verdict(on("8.1.0", THROTTLED), undefined), "");
});

Deno.test("a job only counts the defects that it triggers in a running guest", () => {
  const throttled = on("7.2.22", THROTTLED);
  const discarding = on("7.2.22", domain(disk("virtio", { driver: "discard='unmap'" })));
  assert.match(verdict(throttled, throttled, "backup"), /^qemu_throttled_job/);
  assert.equal(verdict(throttled, throttled, "drain"), "");
  assert.equal(verdict(throttled, undefined, "backup"), "");
  assert.match(
    verdict(discarding, discarding),
    /^qemu_qcow2_discard_race: upgrade QEMU, or turn discard off/,
  );
  assert.equal(verdict(discarding, discarding, "backup"), "");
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
  const defects = (qemu: string | undefined, libvirt: string) =>
    streamExposures(qemu ? on(qemu, domain()) : undefined, versionNumber(libvirt)).map((one) => one.defect);
  assert.deepEqual(defects("10.2.1", "12.0"), ["qemu_stream_query"]);
  assert.deepEqual(defects("10.0.2", "11.3"), []);
  assert.deepEqual(defects("10.2.2", "12.0"), []);
  assert.deepEqual(defects(undefined, "12.0"), []);
});
