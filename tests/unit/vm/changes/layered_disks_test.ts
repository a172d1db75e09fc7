// SPDX-License-Identifier: GPL-2.0-or-later
/** What the other use cases do with disks that consist of several files. */
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { layersOver } from "../../../../lib/domain_xml/checks/disk_files.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { Disk, Vmdef } from "../../../../lib/model/vm.ts";
import type { FaultHook } from "../../../../lib/std/fault.ts";
import { DeletedVms } from "../../../../lib/vm/changes/deleted_vms.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const ROOT = "/vms/ds/web.raw", COPY = diskAt("/vms/ds/copy.qcow2", { size: 4, source: ROOT });
const BOOT = { cloud_init: [] };
const BACKUP = { pool: "/vms", full: false, exclude: [], deadline: 1 };
const named = (name: string, osdisk: Disk): Vmdef => ({ ...SMALL_VMDEF, name, osdisk });
const snapshot = (name: string) => ({ name, description: "", memory: false, exclude: [] });

/** A host with the VM web. Its first block has ones from before its snapshot, the second later twos. */
async function withSnapshot(fault?: FaultHook) {
  const host = await VmHost.start(fault);
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const vm = await vms.create({ vmdef: named("web", diskAt(ROOT, { size: 4 })), host: "" });
  const io = (path: string, ...commands: string[]) => {
    const file = { driver: "file", filename: shared.at(path) };
    const image = path.endsWith(".raw") ? { driver: "raw", file } : { driver: "qcow2", file, backing: null };
    return run("qemu-io", ...commands.flatMap((one) => ["-c", one]), `json:${JSON.stringify(image)}`);
  };
  await io(ROOT, "write -P 1 0 64k");
  const plainXml = await hypervisor.definition(vm);
  const snapshots = await vms.disks.snapshots();
  await snapshots.take(vm, snapshot("a"));
  const [top = ""] = layersOver(await hypervisor.definition(vm), ROOT);
  await io(top, "write -P 2 64k 64k");
  /** As virsh does. */
  const define = async (edit: (xml: string) => string) => {
    const xml = await hypervisor.definition(vm);
    await hypervisor.define(edit(xml), xml);
    await monitor.refresh(vm);
  };
  const hasAll = (path: string) => io(path, "read -P 1 0 64k", "read -P 2 64k 64k");
  const parts = { host, hypervisor, vm, snapshots, top, plainXml, io, define, hasAll };
  return { ...host, ...parts, [Symbol.asyncDispose]: () => host[Symbol.asyncDispose]() };
}

Deno.test("a VM comes back from the trash with its snapshots, also if its deletion was interrupted", async () => {
  let failures = 1;
  await using scene = await withSnapshot((point) => {
    if (point === "delete.undefined" && failures-- > 0) throw new VirtxError("unavailable", "injected");
  });
  const { host, vm, shared, hasAll } = scene;
  await assert.rejects(scene.vms.delete(vm, { deletestorage: false }), /without its latest data/);
  await assert.rejects(scene.vms.delete(vm, { deletestorage: true }), /injected/);
  await using vms = await host.restart();
  assert.deepEqual(await shared.names(), ["nvram/"]);
  const deleted = new DeletedVms({
    ...{ hostUuid: host.host.monitor.uuid, inventory: host.host.inventory, log: silentLogger },
    ...{ trash: host.storage.trash, registry: host.registry, secrets: host.trashSecrets },
    ...vms.forTrash,
  });
  const [entry] = await deleted.list();
  assert.deepEqual((await deleted.restore(entry?.id ?? "")).warnings, []);
  await vms.create({ vmdef: named("copy", COPY), host: "", clone_of: vm });
  await hasAll(COPY.path);
  await (await vms.disks.snapshots()).delete(vm, "a");
  await hasAll(ROOT);
  assert.deepEqual(await shared.names(), ["copy.qcow2", "nvram/", "web.raw"]);
  assert.deepEqual(await host.owned(), [COPY.path, ROOT]);
});

Deno.test("a layer is not copied alone if the definition does not name the files below it", async () => {
  await using scene = await withSnapshot();
  const { vms, vm, top, define } = scene;
  await define((xml) => xml.replace(/<backingStore[^]*<\/backingStore>/, ""));
  const vmdef = named("web", { ...COPY, source: top });
  await assert.rejects(vms.update(vm, { vmdef, deletestorage: true }), /it has a backing file/);
  await assert.rejects((await vms.backupService.backups()).take(vm, BACKUP), /it has a backing file/);
  await assert.rejects((await vms.disks.templates()).make(vm, "web"), /it has a backing file/);
});

Deno.test("a definition from before a snapshot neither runs nor is copied, until the layer is given up", async () => {
  await using scene = await withSnapshot();
  const { vms, vm, top, plainXml, define, snapshots } = scene;
  await define(() => plainXml);
  await vms.register(vm);
  const refusal = new RegExp(`its definition lacks the overlay "${top}"`);
  await assert.rejects(vms.boot(vm, BOOT), refusal);
  await assert.rejects(vms.boot(vm, BOOT), refusal, "the record of the failure has the layer's name");
  await assert.rejects(vms.create({ vmdef: named("copy", COPY), host: "", clone_of: vm }), refusal);
  await assert.rejects(vms.update(vm, { vmdef: named("web", COPY), deletestorage: true }), refusal);
  await assert.rejects(snapshots.take(vm, snapshot("b")), refusal);
  // The layers of this one have the same kind of name.
  const other = await vms.create({ vmdef: named("other", diskAt("/vms/ds/web.qcow2")), host: "" });
  await vms.boot(other, BOOT);
  await snapshots.forget(vm);
  await snapshots.forget(vm);
  await vms.boot(vm, BOOT);
});

Deno.test("no image is made from the old file of a disk with snapshots", async () => {
  await using scene = await withSnapshot();
  const add = () => scene.storage.images.add({ name: "web", from: ROOT, checksum: "" });
  await assert.rejects(add(), /lacks what was written after a snapshot/);
  await scene.snapshots.delete(scene.vm, "a");
  await add();
});

Deno.test("a copy does not count if a layer was written to meanwhile", async () => {
  let write = () => Promise.resolve("");
  await using scene = await withSnapshot(async (point) => {
    if (point === "update.provisioned") await write();
  });
  write = () => scene.io(scene.top, "write -P 3 0 64k");
  const vmdef = { ...named("web", diskAt(ROOT, { size: 4 })), disks: [COPY] };
  await assert.rejects(scene.vms.update(scene.vm, { vmdef, deletestorage: false }), /were in use/);
});

Deno.test("nothing is merged into a file on which the disk of another VM builds", async () => {
  await using scene = await withSnapshot();
  const { vms, vm, shared, snapshots, io, hypervisor } = scene;
  const linked = "/vms/ds/linked.qcow2";
  const other = await vms.create({ vmdef: named("other", diskAt(linked, { size: 4 })), host: "" });
  await run("qemu-img", "rebase", "-u", "-b", ROOT, "-F", "raw", shared.at(linked));
  await vms.cloneBases.tell();
  await snapshots.delete(vm, "a");
  await io(ROOT, "read -P 0 64k 64k");
  await vms.delete(other, { deletestorage: true });
  await snapshots.tidy(vm);
  await scene.hasAll(ROOT);
  assert.deepEqual(layersOver(await hypervisor.definition(vm), ROOT), []);
});

Deno.test("the memory of a snapshot is not used beside one that libvirt would resume later", async () => {
  await using scene = await withSnapshot();
  const { vms, vm, hypervisor } = scene;
  const kept = await hypervisor.kept(vm);
  hypervisor.kept = () => Promise.resolve({ ...kept, managedSave: true });
  await assert.rejects(vms.boot(vm, { ...BOOT, snapshot: "a" }), /it has a managed save image/);
});

Deno.test("the backup of a guest is not begun if it would fill the pool", async () => {
  await using scene = await withSnapshot();
  const { vms, vm, storage, hypervisor } = scene;
  await vms.boot(vm, BOOT);
  storage.room.freeMiB = () => Promise.resolve(1);
  hypervisor.diskCapacity = () => Promise.resolve(4 << 20);
  hypervisor.backups.begin = () => Promise.reject(new VirtxError("refused", "it was begun"));
  await assert.rejects((await vms.backupService.backups()).take(vm, BACKUP), { code: "no_space" });
});

Deno.test("an image stays while a disk in the trash is linked to it", async () => {
  await using scene = await withSnapshot();
  const { vms, vm, storage } = scene;
  await (await vms.disks.templates()).make(vm, "web");
  const osdisk = diskAt("/vms/ds/linked.qcow2", { size: 4, image: "web", linked: true });
  const linked = await vms.create({ vmdef: named("linked", osdisk), host: "" });
  await (await vms.disks.snapshots()).take(linked, snapshot("a"));
  const remove = () => storage.images.delete("web", (paths) => vms.owners.users(paths, "", "any"));
  await assert.rejects(remove(), /needed by VM "linked"/);
  const { trash } = await vms.delete(linked, { deletestorage: true });
  await assert.rejects(remove(), /a disk of VM "linked" in the trash/);
  await storage.trash.empty(trash?.id ?? "");
  await remove();
});

Deno.test("a VM with a snapshot starts without a search for clones", async () => {
  await using scene = await withSnapshot();
  await scene.vms.cloneBases.tell();
  scene.registry.ofOthers = () => assert.fail("the definitions of other hosts are read");
  await scene.vms.boot(scene.vm, BOOT);
});
