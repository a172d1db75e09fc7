// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import {
  hardwareDifferences,
  runtimeFactsOf,
  withRuntimeFacts,
} from "../../../lib/domain_xml/copies/guest_hardware.ts";
import { withoutTrim } from "../../../lib/domain_xml/devices/ata_trim.ts";
import { requireRawSaves, saveHeader, streamOffset } from "../../../lib/libvirt/save_image.ts";

const DOMAIN = `<domain type='kvm'>
  <uuid>4c335f64-a777-4237-ba08-976b6872e25f</uuid>
  <memory unit='KiB'>65536</memory>
  <vcpu current='1'>2</vcpu>
  <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type></os>
  <cpu mode='host-model'/>
  <devices>
    <disk type='file' device='disk'>
      <source file='/vms/ds/a.qcow2'/><target dev='vda' bus='virtio'/>
      <address type='pci' bus='0x04' slot='0x00'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:00:00:01'/><source bridge='br0'/><model type='virtio'/>
    </interface>
    <graphics type='vnc' port='-1'/>
    <memory model='dimm'><target><size unit='KiB'>1024</size></target><address type='dimm' slot='0'/></memory>
  </devices>
</domain>`;

function differencesAfter(from: string, to: string) {
  assert.ok(DOMAIN.includes(from), from);
  return hardwareDifferences(DOMAIN, DOMAIN.replace(from, to));
}

Deno.test("a guest's hardware does not depend on paths, bridges or screens", () => {
  assert.deepEqual(differencesAfter("/vms/ds/a.qcow2", "/vms/fast/b.qcow2"), []);
  assert.deepEqual(differencesAfter("br0", "lan"), []);
  assert.deepEqual(differencesAfter("<graphics type='vnc' port='-1'/>", ""), []);
});

Deno.test("a guest's hardware differs by its machine, sizes, models and addresses", () => {
  const changes: [string, string][] = [
    ["q35-7.2", "q35-10.0"],
    ["'kvm'", "'qemu'"],
    ["65536", "98304"],
    ["current='1'", "current='2'"],
    ["host-model", "host-passthrough"],
    ["bus='0x04'", "bus='0x05'"],
    ["<model type='virtio'/>", "<model type='e1000e'/>"],
    ["00:00:01", "00:00:02"],
  ];
  for (const [from, to] of changes) {
    assert.match(differencesAfter(from, to).join("\n"), /^would lose .+\nwould get .+$/, from);
  }
});

Deno.test("a resumed guest finds its memory modules where they were", () => {
  const live = DOMAIN.replace("slot='0'/>", "slot='0' base='0x100000000'/>");
  const resumed = withRuntimeFacts(DOMAIN, runtimeFactsOf(live, undefined));
  assert.match(resumed, /base=.0x100000000/);
  assert.deepEqual(hardwareDifferences(live, resumed), []);
});

Deno.test("a resumed guest gets its hot-plugged memory out of the definition's total", () => {
  const withCell = (kib: number) =>
    DOMAIN.replace("<cpu mode='host-model'/>", `<cpu><numa><cell memory='${kib}' unit='KiB'/></numa></cpu>`);
  const device = (
    kib: number,
  ) => `<memory model='virtio-mem'><target><size unit='KiB'>${kib}</size><requested unit='KiB'>2048</requested>
    </target><address type='pci' domain='0x0000' bus='0x00' slot='0x1f' function='0x0'/></memory></devices>`;
  const live = withCell(48_128).replace("</devices>", device(16_384));
  const resumed = withRuntimeFacts(withCell(64_512), runtimeFactsOf(live, undefined));
  assert.deepEqual(hardwareDifferences(live, resumed), []);
  assert.match(resumed, /<cell memory=.47. unit=.MiB./);
  assert.match(resumed, /<requested unit=.MiB.>2</);

  const excessive = runtimeFactsOf(DOMAIN.replace("</devices>", device(1 << 30)), undefined);
  assert.doesNotMatch(withRuntimeFacts(withCell(64_512), excessive), /virtio-mem/);
});

Deno.test("a resumed guest keeps the drive of its seed, also for the next move", () => {
  const facts = { ...runtimeFactsOf(DOMAIN, undefined), hasSeed: true };
  const resumed = withRuntimeFacts(DOMAIN, facts);
  assert.match(resumed, /cdrom/);
  assert.deepEqual(hardwareDifferences(DOMAIN, resumed), []);
  assert.deepEqual(runtimeFactsOf(resumed, undefined), facts);
});

Deno.test("a save image's header names the offset of its stream", () => {
  assert.equal(streamOffset(saveHeader(DOMAIN, 8_192)), 8_192);
  assert.throws(() => saveHeader(DOMAIN, 512), /too large/);
});

Deno.test("a save image that is partial, cut off or compressed is refused", () => {
  const header = saveHeader(DOMAIN, 8_192);
  const partial = header.slice();
  partial.set(new TextEncoder().encode("LibvirtQemudPart"));
  assert.throws(() => streamOffset(partial), /incomplete/);
  assert.throws(() => streamOffset(header.subarray(0, 40)), /incomplete/);
  assert.throws(() => streamOffset(header.with(28, 1)), /save_image_format/);
  assert.throws(() => requireRawSaves('save_image_format = "zstd"\n'), /save_image_format/);
  requireRawSaves('#save_image_format = "zstd"\nsave_image_format = "raw"\n');
});

Deno.test("a guest that was offered no TRIM on SATA resumes without it, and no other guest does", () => {
  const sata = DOMAIN.replace("bus='virtio'", "bus='sata'");
  const resumed = (live: string) => withRuntimeFacts(sata, runtimeFactsOf(live, undefined));
  assert.match(resumed(withoutTrim(sata)), /discard_granularity/);
  assert.doesNotMatch(resumed(sata), /discard_granularity/);
});
