// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { heldDisks } from "../../../../lib/domain_xml/writable_disks.ts";
import { imageKey } from "../../../../lib/model/storage/lease_key.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { eventually } from "../../../support/monitored_host.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { testDomainXml } from "../../../support/test_driver.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const OTHER_HOST = numberedUuid(2);
const [WEB_DISK, HOT] = ["/vms/ds/web.raw", "/vms/ds/hot.raw"];
const WEB: Vmdef = { ...SMALL_VMDEF, name: "web", osdisk: diskAt(WEB_DISK, { size: 4 }) };
const THIEF: Vmdef = { ...SMALL_VMDEF, name: "thief", osdisk: diskAt(HOT, { size: 4 }) };

function deviceXml(path: string): string {
  return `<disk type='file' device='disk'><source file='${path}'/><target dev='vdx'/></disk>`;
}

/**
 * A host with a guest. Its disks are what libvirt tells in samples and in the live XML, which its test driver
 * does not.
 */
async function withGuest() {
  const host = await VmHost.start();
  const { hypervisor, monitor } = host.host;
  const attached = new Set<string>();
  const stats = hypervisor.stats.bind(hypervisor);
  const block = (path: string) => ({
    name: undefined,
    path,
    capacity: undefined,
    allocation: undefined,
    physical: undefined,
  });
  hypervisor.stats = async () =>
    (await stats()).map((one) => ({ ...one, block: [WEB_DISK, ...attached].map(block) }));
  const liveXml = hypervisor.liveXml.bind(hypervisor);
  hypervisor.liveXml = async (uuid) =>
    (await liveXml(uuid)).replace("</devices>", `${[...attached].map(deviceXml).join("")}$&`);
  await host.vms.recover();
  const vm = await host.vms.create({ vmdef: WEB, host: "" });
  await host.vms.boot(vm, { cloud_init: [] });
  await monitor.sample();
  const isTold = async () => (await host.registry.live.read(vm))?.includes(HOT) ?? false;
  return { host, vm, attached, isTold };
}

Deno.test("a disk that a guest has beyond its definition is told to other hosts for as long as it has it", async () => {
  const { host, vm, attached, isTold } = await withGuest();
  await using _host = host;
  const { monitor, hypervisor } = host.host;
  assert.deepEqual(await host.registry.live.list(), []);
  assert.deepEqual(await host.owned(), [WEB_DISK]);

  attached.add(HOT);
  hypervisor.events.push({ kind: "device", uuid: vm });
  await eventually("the disk to be told", isTold);
  await eventually("the disk to be recorded", async () => (await host.owned()).includes(HOT));
  assert.ok(!(await host.registry.read(vm))?.includes(HOT));

  attached.clear();
  hypervisor.events.push({ kind: "device", uuid: vm });
  await eventually("the disk to be free", async () => !(await host.owned()).includes(HOT));
  assert.deepEqual(await host.registry.live.list(), []);

  attached.add(HOT);
  await monitor.sample();
  await eventually("the disk to be told again", isTold);
  await host.vms.shutdown(vm, { force: 2 });
  await monitor.sample();
  await eventually("nothing to be told of a VM that is off", async () => !await isTold());
});

Deno.test("the image to which virsh blockcopy copies a disk is told, as soon as libvirt tells of the copy", async () => {
  const { host, vm, isTold } = await withGuest();
  await using _host = host;
  const { hypervisor } = host.host;
  const stats = hypervisor.stats.bind(hypervisor);
  hypervisor.stats = async () => (await stats()).map((one) => ({ ...one, otherImages: [HOT] }));
  const liveXml = hypervisor.liveXml.bind(hypervisor);
  hypervisor.liveXml = async (uuid) =>
    (await liveXml(uuid)).replace("</disk>", `<mirror job='copy'><source file='${HOT}'/></mirror>$&`);
  hypervisor.events.push({ kind: "block_job", uuid: vm, disk: "vda", type: 2, status: 3 });
  await eventually("the image to be told", isTold);
  await eventually("the image to be recorded", async () => (await host.owned()).includes(HOT));
});

Deno.test("a disk is told for as long as a saved memory has it, with which the guest goes on at its next start", async () => {
  const { host, vm, attached, isTold } = await withGuest();
  await using _host = host;
  const { monitor, hypervisor } = host.host;
  attached.add(HOT);
  await monitor.sample();
  await eventually("the disk to be told", isTold);
  const kept = hypervisor.kept.bind(hypervisor);
  let [managedSave, asked] = [true, 0]; // as after `virsh managedsave`
  hypervisor.kept = async (uuid) => {
    asked++;
    return { ...await kept(uuid), managedSave };
  };
  await hypervisor.destroy(vm, { graceful: false });
  await monitor.refresh(vm);
  for (const look of [1, 2]) { // once the second has begun, the first has ended
    await monitor.sample();
    await eventually("libvirt to be asked", () => asked >= look);
  }
  assert.ok(await isTold());
  managedSave = false;
  await monitor.sample();
  await eventually("nothing to be told", async () => !await isTold());
});

Deno.test("when a VM has left with such a disk, the disk's record is renewed until the new host tells of it", async () => {
  const { host, vm, attached, isTold } = await withGuest();
  await using _host = host;
  const { monitor, hypervisor } = host.host;
  const record = () => host.diskRecords.read(imageKey(HOT) ?? "");
  attached.add(HOT);
  await monitor.sample();
  await eventually("the disk to be recorded", async () => await isTold() && await record() !== undefined);
  const before = await record();
  await hypervisor.destroy(vm, { graceful: false });
  await hypervisor.undefine(vm, { keepVariables: true });
  assert.equal(await monitor.refresh(vm), undefined);
  await monitor.sample();
  await eventually("nothing to be told", async () => !await isTold());
  const after = await record();
  assert.equal(after?.value?.vm, vm);
  assert.notEqual(after?.write, before?.write);
});

Deno.test("the next virtxd corrects what an earlier one recorded of guests", async () => {
  const { host, vm, attached, isTold } = await withGuest();
  await using _host = host;
  const gone = numberedUuid(8);
  await host.registry.live.write(gone, "<domain/>");
  attached.add(HOT);
  await host.host.monitor.sample();
  await eventually("the disk to be told", isTold);
  await using _next = await host.restart();
  await eventually(
    "the other file to be gone",
    async () => !(await host.registry.live.list()).includes(gone),
  );
  assert.deepEqual(await host.registry.live.list(), [vm]);
});

Deno.test("a disk that a VM has by a name of its host alone is told by that which all hosts know", async () => {
  await using host = await VmHost.start();
  await using here = await TempDir.create();
  const { monitor, hypervisor } = host.host;
  await host.vms.recover();
  await Deno.symlink(host.shared.at("/vms/ds"), here.at("images"));
  const theirs = { uuid: numberedUuid(4), name: "theirs" };
  const xml = testDomainXml(theirs).replace("/vms/ds/", `${here.at("images")}/`);
  await hypervisor.define(xml);
  await monitor.refresh(theirs.uuid);
  await monitor.sample();
  const told = async () => heldDisks(await host.registry.live.read(theirs.uuid) ?? "<domain/>");
  await eventually("the disk to be told", async () => (await told()).includes("/vms/ds/theirs.qcow2"));
  await eventually("the disk to be recorded", async () => (await host.owned()).length === 1);
  assert.deepEqual(await host.owned(), ["/vms/ds/theirs.qcow2"]);

  await host.age(imageKey("/vms/ds/theirs.qcow2") ?? "");
  await hypervisor.undefine(theirs.uuid);
  await monitor.refresh(theirs.uuid);
  await monitor.sample();
  await eventually("nothing to be told", async () => (await host.registry.live.list()).length === 0);
  const heir = { ...THIEF, osdisk: diskAt("/vms/ds/theirs.qcow2", { size: 4 }) };
  await host.vms.create({ vmdef: heir, host: "" }); // at once

  await hypervisor.define(xml);
  await monitor.refresh(theirs.uuid);
  await monitor.sample();
  await eventually("the disk to be told again", async () => (await told()).length > 0);
  await hypervisor.define(xml.replace("theirs.qcow2", "../other.qcow2"));
  await monitor.refresh(theirs.uuid);
  await monitor.sample();
  await eventually("nothing to be told", async () => (await host.registry.live.list()).length === 0);
});

/** Has a guest of another host have the disk beyond its definition. */
async function withTheirGuest() {
  const host = await VmHost.start();
  const [vm, theirs] = [await host.vms.create({ vmdef: THIEF, host: "" }), numberedUuid(3)];
  const registry = new Registry({ tree: host.shared.tree, hostUuid: OTHER_HOST });
  await registry.live.write(theirs, `<domain><name>db</name><devices>${deviceXml(HOT)}</devices></domain>`);
  return { host, vm, theirs, registry, file: `xml/${OTHER_HOST}/.live/${theirs}.xml` };
}

Deno.test("a disk that only a running guest of another host has is neither taken nor deleted here", async () => {
  const { host, vm, theirs, registry, file } = await withTheirGuest();
  await using _host = host;
  const { warning } = await host.vms.delete(vm, { deletestorage: true });
  assert.match(warning ?? "", new RegExp(`^disk "${HOT}" is kept: it belongs to VM .* of host .*${file}$`));
  assert.deepEqual(await host.shared.names(), ["hot.raw"]);

  const found = { ...THIEF, osdisk: { ...THIEF.osdisk, size: 0 } };
  const refused = { kind: "conflict", message: new RegExp(`belongs to VM .*${theirs}`) } as const;
  await assert.rejects(host.vms.create({ vmdef: found, host: "" }), refused);
  await registry.live.remove(theirs); // it does not run there any more
  await host.vms.create({ vmdef: found, host: "" });
});

Deno.test("the record of a disk that a guest of another host has counts, however old it is", async () => {
  const { host, vm, theirs, file } = await withTheirGuest();
  await using _host = host;
  const key = imageKey(HOT) ?? "";
  assert.ok(await host.diskRecords.replace(key, 1, { path: HOT, vm: theirs, host: OTHER_HOST }));
  const then = new Date(Date.now() - 3_600_000);
  await Deno.utime(`${host.shared.root}/.virtxd/disks/${key}/2.json`, then, then);
  await assert.rejects(host.vms.boot(vm, { cloud_init: [] }), {
    kind: "conflict",
    message: new RegExp(`^Cannot start VM .*: disk "${HOT}" belongs to VM .*${file}$`),
  });
});
