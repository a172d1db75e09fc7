// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import {
  type DiskUsage,
  type DiskUse,
  heldDisks,
  usedDisks,
  withUsedDisks,
  writableDisks,
} from "../../../lib/domain_xml/writable_disks.ts";

function held(disks: string, use?: DiskUse): string[] {
  return [...heldDisks(`<domain><devices>${disks}</devices></domain>`, use)];
}

Deno.test("a VM holds the disks that it writes to, their backing files, and the targets of copies", () => {
  const live = `<disk type='file' device='disk'><source file='/vms/ds/top.qcow2' index='3'/>
    <backingStore type='file'><format type='qcow2'/><source file='/vms/ds/base.qcow2'>
        <dataStore type='file'><source file='/vms/ds/data.raw'/></dataStore></source>
      <backingStore type='block'><source dev='/dev/base'/></backingStore></backingStore>
    <mirror type='file' job='copy'><source file='/vms/ds/copy.qcow2'/></mirror></disk>`;
  assert.deepEqual(held(live), [
    "/vms/ds/top.qcow2",
    "/vms/ds/base.qcow2",
    "/vms/ds/data.raw",
    "/dev/base",
    "/vms/ds/copy.qcow2",
  ]);
  // Other VMs may stand on the same base.
  assert.deepEqual(writableDisks(`<domain><devices>${live}</devices></domain>`), [
    "/vms/ds/top.qcow2",
    "/vms/ds/copy.qcow2",
  ]);
});

Deno.test("a VM does not need for itself what it shares or only reads, but a deletion takes it away", () => {
  const shared = `<disk device='cdrom'><source file='/vms/ds/a.iso'/></disk>
    <disk device='lun'><source dev='/dev/lun'/><shareable/></disk>
    <disk><source file='/vms/ds/s.raw'/><shareable/></disk><disk><source file='/vms/ds/r.raw'/><readonly/></disk>
    <disk><source file='/vms/ds/own.raw'/></disk><disk type='network'><source protocol='rbd' name='p/d'/></disk>`;
  assert.deepEqual(held(shared), ["/vms/ds/own.raw", "rbd://p/d"]);
  assert.deepEqual(held(shared, "write"), ["/dev/lun", "/vms/ds/s.raw", "/vms/ds/own.raw", "rbd://p/d"]);
  const all = ["/vms/ds/a.iso", "/dev/lun", "/vms/ds/s.raw", "/vms/ds/r.raw", "/vms/ds/own.raw", "rbd://p/d"];
  assert.deepEqual(held(shared, "any"), all);
});

Deno.test("a VM needs a LUN for itself, as the prototype declares it, too", () => {
  const lun =
    `<disk type='block' device='lun'><source dev='/dev/lun'><reservations managed='yes'/></source></disk>`;
  assert.deepEqual(held(lun), ["/dev/lun"]);
});

Deno.test("persistent memory is a file that a VM writes to, like a disk", () => {
  const memory = `<memory model='nvdimm'><source><path>/vms/ds/pmem.raw</path></source></memory>
    <memory model='dimm'><source><pagesize unit='KiB'>4</pagesize></source></memory>`;
  assert.deepEqual(held(memory), ["/vms/ds/pmem.raw"]);
  const xml = `<domain><devices>${memory}</devices></domain>`;
  assert.deepEqual(writableDisks(xml), ["/vms/ds/pmem.raw"]);
  assert.ok(usedDisks(xml).disks[0]?.isRaw); // its guest could forge the header of an image
});

Deno.test("disks that are added to what tells which ones are in use are read back with their use", () => {
  const disks: readonly (readonly [string, DiskUsage])[] = [
    ["/vms/ds/a&b.img", { use: "own", isRaw: true }],
    ["/vms/ds/s.qcow2", { use: "write", isRaw: false }],
    ["/vms/ds/r.qcow2", { use: "any", isRaw: false }],
  ];
  for (const xml of ["<domain/>", "<domain><devices><disk/></devices></domain>"]) {
    const told = usedDisks(withUsedDisks(xml, new Map(disks))).disks;
    assert.deepEqual(told.map(({ source, ...usage }) => [source, usage]), disks);
    assert.equal(withUsedDisks(xml, new Map()), xml);
  }
});
