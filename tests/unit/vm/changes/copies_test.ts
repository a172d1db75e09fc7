// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskProvisioning } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { Disk, Vmdef } from "../../../../lib/model/vm.ts";
import type { FaultHook } from "../../../../lib/std/fault.ts";
import { run } from "../../../support/run.ts";
import { replacedImageProblem } from "../../../../lib/domain_xml/checks/disk_files.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const OLD = "/vms/ds/web.raw", NEW = "/vms/ds/new.qcow2";
const named = (name: string, osdisk: Disk): Vmdef => ({ ...SMALL_VMDEF, name, osdisk });
const COPY = diskAt(NEW, { size: 4, source: OLD });
const MOVE = { vmdef: named("web", COPY), deletestorage: true };

/** A host with the VM web, whose disk has random data. */
async function withWeb(fault?: FaultHook) {
  const host = await VmHost.start(fault);
  const vm = await host.vms.create({ vmdef: named("web", diskAt(OLD, { size: 4 })), host: "" });
  const data = `${host.shared.root}/data`;
  await run("dd", "if=/dev/urandom", `of=${data}`, "bs=1M", "count=4");
  await run("dd", `if=${data}`, `of=${host.shared.at(OLD)}`, "conv=notrunc");
  /** Asserts that a VM has this disk, with that data. */
  const has = async (uuid: string, path: string) => {
    assert.equal((await host.vms.get(uuid)).def.osdisk.path, path);
    await run("qemu-img", "compare", data, host.shared.at(path));
  };
  return { ...host, host, vm, has, [Symbol.asyncDispose]: () => host[Symbol.asyncDispose]() };
}

Deno.test("a restore replaces an overlay of any name, unless the disk is shared or a part of a file", () => {
  const path = "/vms/ds/web.snap1";
  const base = `<backingStore type="file"><format type="raw"/><source file="${OLD}"/></backingStore>`;
  const problemWith = (more: string, inSource = ""): string | undefined =>
    replacedImageProblem(
      `<domain><devices><disk type="file" device="disk"><driver type="qcow2"/>
        <source file="${path}">${inSource}</source>${more}</disk></devices></domain>`,
      path,
    );
  assert.deepEqual([problemWith(""), problemWith(base)], [undefined, undefined]);
  assert.equal(problemWith(`${base}<shareable/>`), "is shared with other VMs");
  assert.match(problemWith("", "<slices/>") ?? "", /only a part/);
  assert.equal(problemWith("<encryption/>"), "is encrypted");
});

Deno.test("the disk of a VM that is off moves and grows with its data", async () => {
  await using scene = await withWeb();
  const { vms, vm, shared, has } = scene;
  await vms.update(vm, MOVE);
  await has(vm, NEW);
  assert.deepEqual(await shared.names(), ["new.qcow2"]);
  const sized = (size: number) => ({ vmdef: named("web", diskAt(NEW, { size })), deletestorage: false });
  await vms.update(vm, sized(8));
  await assert.rejects(vms.update(vm, sized(6)), /is 8 MiB and cannot shrink/);
  const huge = diskAt(NEW, { size: 2 ** 23, prov: DiskProvisioning.thick });
  await assert.rejects(vms.update(vm, { ...MOVE, vmdef: named("web", huge) }), { code: "no_space" });
  await has(vm, NEW);
});

Deno.test("an earlier version leaves the record of a move alone, and a disk of another VM is not copied", async () => {
  const formats: number[] = [];
  await using scene = await withWeb(async (point) => {
    if (point !== "update.defined") return;
    formats.push(JSON.parse(await run("sh", "-c", `cat ${scene.shared.root}/xml/*/.journal/*.json`)).version);
  });
  const { vms, vm, host } = scene;
  await vms.update(vm, { ...MOVE, vmdef: named("web", diskAt(OLD, { size: 4, iops: 5 })) });
  await vms.update(vm, MOVE);
  assert.deepEqual(formats, [1, 2]);
  const other = await vms.create({ vmdef: named("other", diskAt("/vms/ds/other.qcow2")), host: "" });
  const { hypervisor } = host.host;
  const xml = await hypervisor.definition(other);
  await hypervisor.define(xml.replace("/vms/ds/other.qcow2", NEW), xml);
  const stolen = diskAt("/vms/ds/stolen.qcow2", { source: NEW });
  await assert.rejects(vms.create({ vmdef: named("thief", stolen), host: "", clone_of: other }), /VM "web"/);
  await assert.rejects(
    vms.update(other, { vmdef: named("other", stolen), deletestorage: false }),
    /VM "web"/,
  );
});

Deno.test("a move that fails keeps the old disk, until a guest could have had the new one", async () => {
  for (const [step, path] of Object.entries({ provisioned: OLD, defined: NEW, registered: NEW })) {
    await using scene = await withWeb((point) => {
      if (point === `update.${step}`) throw new VirtxError("unavailable", "injected");
    });
    const isDone = await scene.vms.update(scene.vm, MOVE).then(() => true, () => false);
    assert.equal(isDone, path === NEW, step);
    await scene.has(scene.vm, path);
    assert.deepEqual([await scene.shared.names(), await scene.journal.list()], [[path.slice(8)], []]);
  }
});

Deno.test("no copy counts if other tools have started the VM meanwhile", async () => {
  for (const op of ["update", "create"]) {
    let start = () => Promise.resolve();
    await using scene = await withWeb((point) => point === `${op}.provisioned` ? start() : undefined);
    const { vms, vm, host } = scene;
    start = () => host.host.hypervisor.start(vm);
    await assert.rejects(
      op === "update"
        ? vms.update(vm, MOVE)
        : vms.create({ vmdef: named("two", COPY), host: "", clone_of: vm }),
      /its disks were in use while they were copied/,
    );
    await scene.has(vm, OLD);
    assert.deepEqual(await scene.shared.names(), ["web.raw"]);
  }
});

Deno.test("a request only copies the disks of the VM that it changes or clones", async () => {
  await using scene = await withWeb();
  const { vms, vm, host } = scene;
  const own = named("own", diskAt("/vms/ds/own.raw"));
  const other = await vms.create({ vmdef: own, host: "" });
  const before = await host.state();
  const thief = { vmdef: named("thief", COPY), host: "" };
  await assert.rejects(vms.create(thief), /needs clone_of/);
  await assert.rejects(vms.create({ ...thief, clone_of: other }), /is not a disk of the VM/);
  await assert.rejects(
    vms.update(other, { ...MOVE, vmdef: { ...own, disks: [COPY] } }),
    /is not a disk of the VM/,
  );
  const packed = named("thief", { ...COPY, source: "/vms/ds/web.ova/disk0.vmdk" });
  await assert.rejects(vms.create({ vmdef: packed, host: "" }), /an OVA that is not being imported/);
  await assert.rejects(
    vms.create({ vmdef: named("two", { ...COPY, size: 3 }), host: "", clone_of: vm }),
    /at least/,
  );
  assert.deepEqual(await host.state(), before);
  await scene.has(await vms.create({ ...thief, clone_of: vm }), NEW);
  await scene.has(vm, OLD);
});

Deno.test("a VM comes back from its OVA with its data, and an export replaces no file", async () => {
  await using scene = await withWeb();
  const { vms, vm } = scene;
  const ova = "/vms/ds/out/web.ova";
  await vms.exportOva(vm, { path: ova });
  await assert.rejects(vms.exportOva(vm, { path: ova }), /that file already exists/);
  const { vmdef, warnings } = await vms.readOva(ova);
  assert.deepEqual(
    [vmdef.name, vmdef.memory.total, vmdef.osdisk.size, warnings],
    ["web", 128, 4, [
      "not imported: device addresses and any virsh edits; an admin's --trust keeps them",
      "not imported: UUID, which its original has in this cluster",
    ]],
  );
  const imported = await vms.create({ vmdef: { ...vmdef, name: "two" }, host: "", ova });
  await scene.has(imported, vmdef.osdisk.path);
});

Deno.test("a disk outside the pools moves in as libvirt reads it, and no other file of the host does", async () => {
  await using scene = await withWeb();
  await using images = await TempDir.create();
  const { vms, vm, shared, host: { host: { hypervisor } } } = scene;
  const file = images.at("web.img"), xml = await hypervisor.definition(vm);
  await hypervisor.define(xml.replace(OLD, file).replace("type='raw'", "type='qcow2'"), xml);
  const over = (base: string) => run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", base, file);
  const move = (source: string) =>
    vms.update(vm, { vmdef: named("web", { ...COPY, size: 0, source }), deletestorage: false });
  await Deno.copyFile(shared.at(OLD), images.at("base"));
  await assert.rejects(move(images.at("base")), /is not a disk of the VM/);
  await over(`${shared.root}/data`);
  await assert.rejects(move(file), /it refers to/);
  await assert.rejects(vms.exportOva(vm, { path: "/vms/ds/a.ova" }), /move-disk/);
  await over("base");
  await move(file);
  await Deno.remove(images.at("base"));
  await scene.has(vm, NEW);
});

Deno.test("a volume of a libvirt pool moves in if it is a file", async () => {
  await using scene = await withWeb();
  const { vms, vm, shared, host: { host: { hypervisor } } } = scene;
  const xml = await hypervisor.definition(vm);
  await hypervisor.define(
    xml.replace("disk type='file'", "disk type='volume'").replace(
      `file='${OLD}'`,
      "pool='default' volume='data'",
    ),
    xml,
  );
  const move = (directory: string, source = "default:data") => {
    hypervisor.poolDirectory = () => Promise.resolve(directory);
    return vms.update(vm, { vmdef: named("web", { ...COPY, size: 0, source }), deletestorage: false });
  };
  await assert.rejects(move(shared.root, "default:other"), /is not a disk of the VM/);
  await assert.rejects(move(""), /is not a directory/);
  await move(shared.root);
  await scene.has(vm, NEW);
});
