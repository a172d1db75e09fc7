// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { resumedXml, withLinksDown } from "../../../lib/domain_xml/copies/resumed.ts";

const domain = (devices: string, more = "<memory>1</memory><os/>") =>
  `<domain>${more}<devices>${devices}</devices></domain>`;
const disk = (target: string, ...[top, base]: string[]) =>
  `<disk type='file' device='disk'><driver type='qcow2'/><source file='${top}'/>${
    base ? `<backingStore type='file'><source file='${base}'/></backingStore>` : ""
  }<target dev='${target}'/></disk>`;
const nic = (bridge: string, model = "virtio") =>
  `<interface type='bridge'><mac address='52:54:00:00:00:01'/><source bridge='${bridge}'/><model type='${model}'/></interface>`;
const OWN = "/vms/ds/a.qcow2";
const TOP = "/vms/ds/a.layer-0123abcd.qcow2";

Deno.test("a guest resumes with its own hardware, on the present files and networks", () => {
  const saved = domain(disk("vda", OWN) + nic("br0"));
  const now = domain(
    disk("sda", TOP, OWN) + disk("vdb", "/vms/ds/b.qcow2") + nic("br1", "e1000"),
    "<memory>2</memory><os/>",
  );
  const resumed = resumedXml(saved, now);
  for (const kept of ["<memory>1<", "dev='vda'", "type='virtio'", TOP, "br1"]) {
    assert.ok(resumed.includes(kept), kept);
  }
  assert.doesNotMatch(resumed, /b\.qcow2|br0/);
});

Deno.test("a drive that was removed is empty, and a NIC stays on its plain bridge", () => {
  const cd = "<disk type='file' device='cdrom'><source file='/vms/ds/x.iso'/><target dev='sda'/></disk>";
  const resumed = resumedXml(domain(cd + nic("br0")), domain(""));
  assert.match(resumed, /cdrom[^]*br0/);
  assert.doesNotMatch(resumed, /x\.iso/);
});

Deno.test("a guest resumes with the links of its memory, so that libvirt can set them down", () => {
  const connected = domain(nic("br0"));
  const disconnected = connected.replace("</interface>", "<link state='down'/>$&");
  const resumed = resumedXml(connected, disconnected);
  assert.doesNotMatch(withLinksDown(resumed, ["52:54:00:00:00:02"]), /state=.down/);
  assert.match(withLinksDown(resumed, ["52:54:00:00:00:01"]), /state=.down/);
  for (const now of [connected, disconnected]) assert.match(resumedXml(disconnected, now), /state='down'/);
});

Deno.test("a guest does not resume with what is no longer the VM's", () => {
  assert.throws(
    () => resumedXml(domain(disk("vda", OWN)), domain(disk("vda", "/vms/ds/b.qcow2"))),
    /no longer attached/,
  );
  assert.throws(() => resumedXml(domain(nic("vtx.back")), domain("")), /on network "back"/);
  assert.throws(() => resumedXml(domain("", "<os firmware='efi'/>"), domain("")), /another firmware/);
});
