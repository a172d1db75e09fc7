// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { DiskBus, DiskDevice, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { lunId } from "../../../../lib/model/storage/pool.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { deviceWorker } from "../../../support/device_worker.ts";
import { LoopDevice } from "../../../support/loop_device.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const [NAME, OTHER] = ["6".repeat(32), "5".repeat(32)];
const WIPE = { deletestorage: true, wipe: "zero" } as const;
const MARK_AT = 8_192;

/** A host with `--wipe-luns`, and two devices. */
async function wipingHost() {
  await using resources = new AsyncDisposableStack();
  const one = resources.use(await LoopDevice.create(4)), two = resources.use(await LoopDevice.create(4));
  const more = { storage: { blockDevices: ["/dev/loop*"], deviceWorker }, wipesLuns: true };
  const host = resources.use(await VmHost.start(undefined, undefined, undefined, undefined, more));
  const { libc } = host.shared;
  const names = new Map<string, string>();
  libc.numberedDeviceName = (number) => names.get(number);
  /** Gives a device a world-wide name. */
  const name = ({ path }: LoopDevice, name: string) => names.set(libc.blockDeviceNumber(path), `naa.${name}`);
  name(one, NAME);
  name(two, OTHER);
  const kept = resources.move();
  return { host, vms: host.vms, one, two, name, [Symbol.asyncDispose]: () => kept.disposeAsync() };
}

function withLun(path: string, prov: DiskProvisioning = DiskProvisioning.none): Vmdef {
  const osdisk = diskAt(path, { device: DiskDevice.lun, bus: DiskBus.virtioScsi, prov, size: 0 });
  return { ...SMALL_VMDEF, osdisk };
}

async function write({ path }: LoopDevice, at = MARK_AT, bytes = Uint8Array.of(1)): Promise<void> {
  using file = await Deno.open(path, { write: true });
  await file.seek(at, Deno.SeekMode.Start);
  await file.write(bytes);
  await file.sync();
}

async function hasData({ backing }: LoopDevice): Promise<boolean> {
  return (await Deno.readFile(backing))[MARK_AT] === 1;
}

Deno.test("prov does not wipe a LUN that the VM has had by another path", async () => {
  await using lab = await wipingHost();
  const { vms, one, two } = lab;
  const thick = (path: string) => ({ vmdef: withLun(path, DiskProvisioning.thick), deletestorage: false });
  const vm = await vms.create({ vmdef: thick(one.path).vmdef, host: "" });
  lab.name(two, NAME);
  await write(two);
  await vms.update(vm, thick(two.path));
  assert.ok(await hasData(two));

  // After a boot of the host, the kernel has given the two LUNs each other's paths.
  await vms.boot(vm, { cloud_init: [] });
  await vms.shutdown(vm, { force: 1 });
  lab.name(two, OTHER);
  await write(one);
  await vms.update(vm, thick(one.path));
  assert.ok(await hasData(one));

  lab.name(two, "7".repeat(32));
  await vms.update(vm, thick(two.path));
  assert.ok(!await hasData(two), "a LUN that is new to the VM is wiped");
});

Deno.test("prov is refused if nobody can tell which LUN the VM has had", async () => {
  await using lab = await wipingHost();
  const { hypervisor, monitor } = lab.host.host;
  const vm = numberedUuid(1), def = withLun("/dev/mapper/gone", DiskProvisioning.thick);
  await hypervisor.define(buildDomainXml(vm, def, monitor.context(def.firmware)));
  await monitor.refresh(vm);
  await write(lab.one);
  const update = (prov: DiskProvisioning) =>
    lab.vms.update(vm, { vmdef: withLun(lab.one.path, prov), deletestorage: false });
  await assert.rejects(update(DiskProvisioning.thick), { message: /may be .*"\/dev\/mapper\/gone"/ });
  await update(DiskProvisioning.none);
  assert.ok(await hasData(lab.one));
});

Deno.test("the deletion of a VM wipes no other LUN that has come to its path", async () => {
  await using lab = await wipingHost();
  const { vms, one } = lab;
  const vm = await vms.create({ vmdef: withLun(one.path), host: "" });
  await vms.boot(vm, { cloud_init: [] });
  await vms.shutdown(vm, { force: 1 });
  await write(one);
  await write(one, 512, new TextEncoder().encode("LABELONE")); // its guest uses LVM
  lab.name(one, "7".repeat(32));
  await assert.rejects(vms.delete(vm, WIPE), { message: /it is 7+ here, and was 6+/ });
  assert.ok(await hasData(one));
  lab.name(one, NAME);
  await vms.delete(vm, WIPE);
  assert.ok(!await hasData(one));
});

Deno.test("a VM that has never started does not wipe LVM volumes, which other hosts may use", async () => {
  await using lab = await wipingHost();
  const { vms, one } = lab;
  await write(one);
  await write(one, 512, new TextEncoder().encode("LABELONE"));
  const refusal = { message: /it has partitions or LVM volumes/ };
  await assert.rejects(vms.create({ vmdef: withLun(one.path, DiskProvisioning.thick), host: "" }), refusal);
  await assert.rejects(vms.delete(await vms.create({ vmdef: withLun(one.path), host: "" }), WIPE), refusal);
  assert.ok(await hasData(one));
});

Deno.test("a VM wipes no LUN that an administrator has given to another host", async () => {
  await using lab = await wipingHost();
  const { vms, one } = lab;
  await write(one);
  await vms.luns.assign(lunId(NAME), numberedUuid(2));
  const refusal = { message: /belongs to host/ };
  await assert.rejects(vms.create({ vmdef: withLun(one.path, DiskProvisioning.thick), host: "" }), refusal);
  await assert.rejects(vms.delete(await vms.create({ vmdef: withLun(one.path), host: "" }), WIPE), refusal);
  assert.ok(await hasData(one));
});

Deno.test("a VM that has never started neither starts on nor wipes another LUN that has come to its path", async () => {
  await using lab = await wipingHost();
  const { vms, one, two } = lab;
  const refusal = { message: /is 7+ .*here, and was [56]+ .*when the VM got it/ };
  const vm = await vms.create({ vmdef: withLun(one.path), host: "" });
  await write(one);
  lab.name(one, "7".repeat(32));
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), refusal);
  await assert.rejects(vms.delete(vm, WIPE), refusal);
  assert.ok(await hasData(one));

  await vms.update(vm, { vmdef: withLun(two.path), deletestorage: false });
  lab.name(two, "7".repeat(32));
  await vms.update(vm, { vmdef: { ...withLun(two.path), name: "renamed" }, deletestorage: false });
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), refusal);
  lab.name(two, OTHER);
  await vms.boot(vm, { cloud_init: [] });
});

Deno.test("a VM does not get one LUN twice by two paths", async () => {
  await using lab = await wipingHost();
  const { vms, one, two } = lab;
  lab.name(two, NAME);
  const vmdef = { ...withLun(one.path), disks: [withLun(two.path).osdisk] };
  const refusal = { message: /same LUN as/ };
  await assert.rejects(vms.create({ vmdef, host: "" }), refusal);
  const vm = await vms.create({ vmdef: withLun(one.path), host: "" });
  await assert.rejects(vms.update(vm, { vmdef, deletestorage: false }), refusal);
});
