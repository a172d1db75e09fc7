// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskProvisioning, Runstate } from "../../../../lib/model/enums.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { LocalFiles } from "../../../../lib/posix/local_files.ts";
import { baseRecords } from "../../../../lib/registry/base_record.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { CloneBases } from "../../../../lib/vm/ownership/clone_bases.ts";
import { LinkedClones } from "../../../../lib/vm/ownership/linked_clones.ts";
import { run } from "../../../support/run.ts";
import { diskAt, SharedStorage } from "../../../support/shared_storage.ts";
import { testDomainXml } from "../../../support/test_driver.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const OTHER_HOST = numberedUuid(2);
const CLONE = numberedUuid(9);
const THIEF = numberedUuid(10);
/** Its disk is /vms/ds/clone.qcow2. */
const XML = testDomainXml({ uuid: CLONE, name: "clone" });
const TEMPLATE = { ...SMALL_VMDEF, name: "tmpl", osdisk: diskAt("/vms/ds/tmpl.qcow2", { size: 8 }) };

/** Makes clone.qcow2 with the backing file middle.qcow2, which has the backing file tmpl.qcow2. */
async function layImages(shared: SharedStorage): Promise<void> {
  for (const [name, base] of [["middle", "tmpl"], ["clone", "middle"]]) {
    const on = ["-b", `${base}.qcow2`, "-F", "qcow2"];
    await run("qemu-img", "create", "-q", "-f", "qcow2", ...on, shared.at(`/vms/ds/${name}.qcow2`));
  }
}

Deno.test("a disk is not deleted if it is the backing file of another VM, on any host", async () => {
  const places: ((host: VmHost) => Promise<unknown>)[] = [
    async ({ host: { hypervisor, monitor } }) => {
      await hypervisor.define(XML);
      await monitor.refresh(CLONE);
    },
    ({ shared }) => new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(CLONE, XML),
  ];
  for (const define of places) {
    await using host = await VmHost.start();
    const { vms, shared } = host;
    const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
    await layImages(shared);
    await define(host);
    const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
    assert.match(
      warning ?? "",
      /tmpl\.qcow2" is kept: .*, as the backing file of "\/vms\/ds\/clone\.qcow2"$/,
    );
    assert.deepEqual(await shared.names(), ["clone.qcow2", "middle.qcow2", "tmpl.qcow2"]);
  }
});

Deno.test("a disk that may be a backing file is neither deleted nor written to while an image cannot be read", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  await layImages(shared);
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(CLONE, XML);
  await baseRecords({ tree: shared.tree, log: silentLogger })
    .write({ host: OTHER_HOST, bases: ["/vms/ds/tmpl.qcow2"] });
  const files = LocalFiles.prototype;
  const { readStart } = files;
  using restored = new DisposableStack();
  restored.defer(() => files.readStart = readStart);
  files.readStart = function (path, bytes) {
    const isBroken = path.endsWith("/clone.qcow2");
    return isBroken
      ? Promise.reject(new Error("Input/output error (os error 5)"))
      : readStart.call(this, path, bytes);
  };
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), { message: /must stay as it is for VM "clone"/ });
  const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
  assert.match(
    warning ?? "",
    /tmpl\.qcow2" is kept: .*VM "clone".*, perhaps as the backing file of an image: .*clone\.qcow2"/,
  );
  assert.deepEqual(await shared.names(), ["clone.qcow2", "middle.qcow2", "tmpl.qcow2"]);
});

Deno.test("a disk is not deleted if it is the backing file of an image outside /vms/ds, by any path", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  const clone = shared.dir.at("clone.qcow2");
  await Deno.symlink(shared.at("/vms/ds"), shared.dir.at("images"));
  const on = ["-b", shared.dir.at("images/tmpl.qcow2"), "-F", "qcow2"];
  await run("qemu-img", "create", "-q", "-f", "qcow2", ...on, clone);
  await hypervisor.define(XML.replace("/vms/ds/clone.qcow2", clone));
  await monitor.refresh(CLONE);
  const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
  assert.match(warning ?? "", /tmpl\.qcow2" is kept: .*, as the backing file of ".*\/clone\.qcow2"$/);
  assert.deepEqual(await shared.names(), ["tmpl.qcow2"]);
});

Deno.test("the backing file of another VM is only given to a VM that does not write to it", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const base = "/vms/ds/tmpl.qcow2";
  await run("qemu-img", "create", "-q", "-f", "qcow2", shared.at(base), "8M");
  await layImages(shared);
  const there = new Registry({ tree: shared.tree, hostUuid: OTHER_HOST });
  await there.write(CLONE, XML);
  const existing = diskAt(base, { size: 0, prov: DiskProvisioning.none });
  const created = { vmdef: { ...SMALL_VMDEF, name: "thief", osdisk: existing }, host: "" };
  const own = { ...SMALL_VMDEF, name: "own", osdisk: diskAt("/vms/ds/own.qcow2", { size: 8 }) };
  const mine = await vms.create({ vmdef: own, host: "" });
  const updated = { vmdef: { ...own, disks: [existing] }, deletestorage: false };
  const xml = testDomainXml({ uuid: THIEF, name: "tmpl" });
  const imported = { host: "", vm: "", xml, newids: false };

  const refused = {
    kind: "conflict",
    message: new RegExp(
      `disk "${base}" must stay as it is for VM ".*" \\(${CLONE}\\) of host .*, as the backing file of ` +
        `"/vms/ds/clone.qcow2"; use a copy`,
    ),
  };
  const before = await host.state();
  await assert.rejects(vms.create(created, THIEF), refused);
  await assert.rejects(vms.update(mine, updated), refused);
  await assert.rejects(vms.import(imported, THIEF), refused);
  await there.write(THIEF, xml);
  await assert.rejects(vms.register(THIEF), refused);
  await there.remove(THIEF);
  assert.deepEqual(await host.state(), before);
  const verdicts = [
    await vms.checkCreate(created),
    await vms.checkUpdate(mine, updated),
    await vms.checkImport(imported, THIEF),
  ];
  assert.deepEqual(verdicts.map(({ obstacles }) => obstacles.map(({ field }) => field)), [
    ["vmdef.osdisk.path"],
    ["vmdef.disks[0].path"],
    ["vmdef.osdisk.path"],
  ]);

  const reading = { ...imported, xml: xml.replace("</disk>", "<readonly/></disk>") };
  assert.deepEqual((await vms.checkImport(reading, THIEF)).obstacles, []);
  await there.remove(CLONE);
  await vms.update(mine, updated);
});

Deno.test("a VM keeps a disk that has become a backing file when it is changed, registered or restored", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  await layImages(shared);
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(CLONE, XML);

  await vms.update(vm, { vmdef: { ...TEMPLATE, memory: { total: 256, hp: false } }, deletestorage: false });
  const { obstacles, warnings } = await vms.checkImport({ host: "", vm, xml: "", newids: false }, vm);
  assert.deepEqual(obstacles, []);
  assert.match(warnings[0]?.message ?? "", /^do not start it: disk .*tmpl\.qcow2" must stay as it is for VM/);

  await hypervisor.undefine(vm);
  await monitor.refresh(vm);
  assert.equal(await vms.register(vm), "defined");

  const xml = await hypervisor.definition(vm);
  await vms.delete(vm, { deletestorage: false });
  assert.equal(await vms.forTrash.define(vm, xml), undefined);
});

Deno.test("backing files that form a circle are followed once", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  for (const [name, base] of [["clone", "other"], ["other", "clone"]]) {
    const on = ["-u", "-b", `${base}.qcow2`, "-F", "qcow2"]; // -u: without opening it
    await run("qemu-img", "create", "-q", "-f", "qcow2", ...on, shared.at(`/vms/ds/${name}.qcow2`), "8M");
  }
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(CLONE, XML);
  const [[path, user] = assert.fail()] = await vms.owners.users(["/vms/ds/other.qcow2"], "", "any");
  assert.equal(path, "/vms/ds/other.qcow2");
  assert.match(user, /, as the backing file of "\/vms\/ds\/clone\.qcow2"$/);
});

Deno.test("a VM does not start with a disk that is the backing file of another VM, on any host", async (t) => {
  for (const isHere of [true, false]) {
    await t.step(isHere ? "on this host" : "on another one", async () => {
      await using host = await VmHost.start();
      const { vms, shared, host: { hypervisor, monitor } } = host;
      const records = baseRecords({ tree: shared.tree, log: silentLogger });
      const there = new Registry({ tree: shared.tree, hostUuid: OTHER_HOST });
      const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
      await layImages(shared);
      if (isHere) {
        await hypervisor.define(XML);
        await monitor.refresh(CLONE);
        await vms.cloneBases.tell();
      } else {
        await there.write(CLONE, XML);
        await Deno.symlink(".", shared.at("/vms/ds/old"));
        await records.write({ host: OTHER_HOST, bases: ["/vms/ds/old/tmpl.qcow2"] });
      }
      await assert.rejects(vms.boot(vm, { cloud_init: [] }), {
        kind: "conflict",
        message: new RegExp(
          `^Cannot start VM "tmpl": disk "/vms/ds/tmpl.qcow2" must stay as it is for VM "clone" \\(${CLONE}\\)` +
            '.*, as the backing file of "/vms/ds/clone.qcow2"; use a copy',
        ),
      });
      assert.equal(monitor.domain(vm)?.runstate, Runstate.poweroff);

      if (isHere) await hypervisor.undefine(CLONE);
      else await there.remove(CLONE); // what that host has told is outdated now
      await vms.boot(vm, { cloud_init: [] });
    });
  }
});

Deno.test("the backing file of a disk in a storage pool is protected, too", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const { poolDirectory } = hypervisor;
  hypervisor.poolDirectory = (name) =>
    name === "images" ? Promise.resolve("/vms/ds") : poolDirectory.call(hypervisor, name);
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  await layImages(shared);
  await hypervisor.define(
    XML.replace("type='file'", "type='volume'")
      .replace("file='/vms/ds/clone.qcow2'", "pool='images' volume='clone.qcow2'"),
  );
  await monitor.refresh(CLONE);
  await vms.cloneBases.tell();
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), { message: /must stay as it is for VM "clone"/ });
  const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
  assert.match(warning ?? "", /tmpl\.qcow2" is kept: .*, as the backing file of "\/vms\/ds\/clone\.qcow2"$/);
});

Deno.test("the backing files of a VM that only the registry has after its host was reinstalled are protected", async () => {
  await using host = await VmHost.start();
  const { vms, shared, registry, host: { monitor } } = host;
  const records = baseRecords({ tree: shared.tree, log: silentLogger });
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  await layImages(shared);
  await registry.write(CLONE, XML);
  await vms.cloneBases.tell();
  const bases = ["/vms/ds/middle.qcow2", "/vms/ds/tmpl.qcow2"];
  assert.deepEqual(await records.list(), [{ host: monitor.uuid, bases, local: [] }]);
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), { message: /must stay as it is for VM "clone"/ });
  const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
  assert.match(warning ?? "", /is kept: .*, which is registered, but not defined, as the backing file of /);

  await registry.remove(CLONE);
  await vms.cloneBases.tell();
  await vms.cloneBases.tell();
  assert.deepEqual(await records.list(), []);
});

Deno.test("what a guest writes to a raw disk keeps no other VM from its own", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const records = baseRecords({ tree: shared.tree, log: silentLogger });
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  const forged = "/vms/ds/forged.img";
  const on = ["-b", "tmpl.qcow2", "-F", "qcow2"];
  await run("qemu-img", "create", "-q", "-f", "qcow2", ...on, shared.at(forged));
  const xml = XML.replace("type='qcow2'", "type='raw'").replace("/vms/ds/clone.qcow2", forged);
  await hypervisor.define(xml);
  await monitor.refresh(CLONE);
  await vms.cloneBases.tell();
  assert.deepEqual(await records.list(), []);

  const clone = "/vms/ds/clone.qcow2"; // of that raw disk
  await run("qemu-img", "create", "-q", "-f", "qcow2", "-b", "forged.img", "-F", "raw", shared.at(clone));
  await hypervisor.define(XML);
  await monitor.refresh(CLONE);
  await vms.cloneBases.tell();
  assert.deepEqual(await records.list(), [{ host: monitor.uuid, bases: [forged], local: [] }]);
  await vms.boot(CLONE, { cloud_init: [] });
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(CLONE, xml);
  await records.write({ host: OTHER_HOST, bases: ["/vms/ds/tmpl.qcow2"] });
  await vms.boot(vm, { cloud_init: [] });
});

Deno.test("each host publishes the backing files of its VMs, as long as they are needed", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const records = baseRecords({ tree: shared.tree, log: silentLogger });
  await run("qemu-img", "create", "-q", "-f", "qcow2", shared.at("/vms/ds/tmpl.qcow2"), "8M");
  await layImages(shared);
  await vms.cloneBases.tell();
  assert.deepEqual(await records.list(), []);
  await hypervisor.define(XML);
  await monitor.refresh(CLONE);
  await vms.cloneBases.tell();
  const told = [{ host: monitor.uuid, bases: ["/vms/ds/middle.qcow2", "/vms/ds/tmpl.qcow2"], local: [] }];
  assert.deepEqual(await records.list(), told);
  await hypervisor.undefine(CLONE);
  await monitor.refresh(CLONE);
  await (await host.restart()).cloneBases.tell();
  assert.deepEqual(await records.list(), []);
});

Deno.test("a host removes backing files from its record only when it has read all images", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const records = baseRecords({ tree: shared.tree, log: silentLogger });
  const clones = new LinkedClones({ storage, log: silentLogger });
  const domains = [{ uuid: CLONE, xml: XML as string | undefined, ts: 1 }];
  const start = () =>
    new CloneBases({
      hypervisor: { poolDirectory: () => assert.fail("no disk is in a pool") },
      monitor: { uuid: OTHER_HOST, domains: () => domains, domain: () => undefined },
      registry: new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }),
      records,
      storage,
      clones,
      diskUsers: { find: () => assert.fail("nobody starts") },
      vmName: (uuid) => uuid,
      log: silentLogger,
    });
  const told = async () => (await records.list()).flatMap(({ bases }) => bases);
  const all = ["/vms/ds/middle.qcow2", "/vms/ds/tmpl.qcow2"];
  await run("qemu-img", "create", "-q", "-f", "qcow2", shared.at("/vms/ds/tmpl.qcow2"), "8M");
  await layImages(shared);
  let bases = start();
  await bases.tell();
  assert.deepEqual(await told(), all);

  await records.remove(OTHER_HOST); // as a backup of the storage does, or the removal of this host
  await bases.tell();
  assert.deepEqual(await told(), all);

  bases = start();
  const { backingFile } = storage.paths;
  storage.paths.backingFile = () => Promise.reject(new VirtxError("storage", "Input/output error"));
  await bases.tell();
  assert.deepEqual(await told(), all);
  storage.paths.backingFile = (path) =>
    path === "/vms/ds/clone.qcow2"
      ? Promise.reject(new VirtxError("unavailable", "its file system does not answer"))
      : backingFile.call(storage.paths, path);
  const another = XML.replace("/vms/ds/clone.qcow2", "/vms/ds/other.qcow2");
  const on = ["-b", "golden.qcow2", "-F", "qcow2", "-u"];
  await run("qemu-img", "create", "-q", "-f", "qcow2", ...on, shared.at("/vms/ds/other.qcow2"), "8M");
  domains.push({ uuid: THIEF, xml: another, ts: 1 });
  await bases.tell();
  assert.deepEqual(await told(), ["/vms/ds/golden.qcow2", ...all]);
  storage.paths.backingFile = backingFile;

  domains.splice(0, 2, { uuid: CLONE, xml: undefined, ts: 1 }); // libvirt does not tell its definition
  bases = start();
  await bases.tell();
  assert.deepEqual(await told(), ["/vms/ds/golden.qcow2", ...all]);

  domains.splice(0, 1, { uuid: CLONE, xml: another, ts: 1 }); // changed since, by a clock that was set back
  await bases.tell();
  assert.deepEqual(await told(), ["/vms/ds/golden.qcow2"]);
  domains.splice(0, 1, { uuid: CLONE, xml: XML, ts: 1 });
  await bases.tell();
  assert.deepEqual(await told(), all);
  domains.pop(); // perhaps to another host, which has not told it yet
  await bases.tell();
  assert.deepEqual(await told(), all);
  await bases.tell();
  assert.deepEqual(await records.list(), []);
});

Deno.test("a VM starts without a look at the definitions of other hosts if its disks are no backing files", async () => {
  await using host = await VmHost.start();
  const { vms, shared, registry } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  await run("qemu-img", "create", "-q", "-f", "qcow2", shared.at("/vms/ds/other.qcow2"), "8M");
  await baseRecords({ tree: shared.tree, log: silentLogger })
    .write({ host: OTHER_HOST, bases: ["/vms/ds/other.qcow2", "/srv/tmpl.qcow2"] });
  registry.ofOthers = () => assert.fail("it looks at them");
  await vms.boot(vm, { cloud_init: [] });
});
