// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskProvisioning } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { DiskUsers } from "../../../../lib/vm/ownership/disk_users.ts";
import { RegisteredDisks } from "../../../../lib/vm/ownership/registered_disks.ts";
import { indexOf } from "../../../support/absent_hosts.ts";
import { DEVICES, fakeDevices } from "../../../support/fake_devices.ts";
import { run } from "../../../support/run.ts";
import { diskAt, SharedStorage } from "../../../support/shared_storage.ts";
import { testDomainXml } from "../../../support/test_driver.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const OTHER_HOST = numberedUuid(2);
const OS_DISK = diskAt("/vms/ds/web.qcow2", { size: 8 });
const WEB: Vmdef = { ...SMALL_VMDEF, name: "web", osdisk: OS_DISK };
/** The same disk, as it exists. */
const FOUND = { ...OS_DISK, size: 0, prov: DiskProvisioning.none };

/** For VMs without disks in storage pools. */
const hypervisor = { poolDirectory: () => assert.fail("no disk is in a pool") };

/** A host, a disk that exists, and another host whose registry says that a VM of it has the disk. */
async function withOtherHost(
  test: (o: { host: VmHost; theirs: string; registry: Registry }) => Promise<void>,
): Promise<void> {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const theirs = await vms.create({ vmdef: WEB, host: "" });
  const xml = await host.registry.read(theirs) ?? "";
  await vms.delete(theirs, { deletestorage: false });
  const registry = new Registry({ tree: shared.tree, hostUuid: OTHER_HOST });
  await registry.write(theirs, xml);
  await test({ host, theirs, registry });
}

function isTaken(field: string, vm: string): (error: unknown) => boolean {
  return (error) => {
    assert.ok(error instanceof VirtxError, String(error));
    assert.equal(error.kind, "conflict", error.message);
    assert.deepEqual(error.issues.map((issue) => issue.field), [field]);
    const file = `xml/${OTHER_HOST}/${vm}.xml`;
    const message = new RegExp(
      `disk ".*" belongs to VM "web" \\(${vm}\\) of host ${OTHER_HOST}, by .*${file}$`,
    );
    assert.match(error.issues[0]?.message ?? "", message);
    return true;
  };
}

Deno.test("a disk of another host's VM is not given to a VM of this one, neither new nor old", () =>
  withOtherHost(async ({ host: { vms }, theirs }) => {
    const thief = { ...WEB, name: "thief", osdisk: FOUND };
    await assert.rejects(vms.create({ vmdef: thief, host: "" }), isTaken("vmdef.osdisk.path", theirs));
    const verdict = await vms.checkCreate({ vmdef: thief, host: "" });
    assert.deepEqual(verdict.obstacles.map(({ field }) => field), ["vmdef.osdisk.path"]);
    const own = { ...OS_DISK, path: "/vms/ds/own.qcow2" };
    const mine = await vms.create({ vmdef: { ...thief, osdisk: own }, host: "" });
    const both = { ...thief, osdisk: { ...own, size: 0 }, disks: [FOUND] };
    await assert.rejects(
      vms.update(mine, { vmdef: both, deletestorage: false }),
      isTaken("vmdef.disks[0].path", theirs),
    );
  }));

for (const moment of ["before", "during"]) {
  Deno.test(`a disk is refused that other tools give to an indexed VM ${moment} the request`, async () => {
    let meddle = (): Promise<unknown> => Promise.resolve();
    await using host = await VmHost.start(async (point) => void (point.endsWith(".taken") && await meddle()));
    const { vms, shared } = host, wanted = shared.at(FOUND.path), image = shared.at("/vms/ds/db.qcow2");
    const registry = new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }), theirs = numberedUuid(3);
    const index = indexOf(registry, shared.storage(), OTHER_HOST),
      xml = testDomainXml({ uuid: theirs, name: "db" });
    const own = { ...OS_DISK, path: "/vms/ds/own.qcow2" }, thief = { ...WEB, name: "thief", osdisk: FOUND };
    const mine = await vms.create({ vmdef: { ...WEB, osdisk: own }, host: "" });
    const both = { ...WEB, osdisk: { ...own, size: 0 }, disks: [FOUND] };
    const requests = [
      () => vms.create({ vmdef: thief, host: "" }),
      () => vms.update(mine, { vmdef: both, deletestorage: false }),
    ];
    const changes = [
      () => run("ln", "-sf", wanted, image),
      () => run("ln", "-f", wanted, image),
      () => run("qemu-img", "rebase", "-u", "-b", FOUND.path, "-F", "qcow2", image),
      () => Deno.writeTextFile(registry.fileOf(theirs), xml.replace("db.qcow2", "web.qcow2")),
    ];
    await run("qemu-img", "create", "-q", "-f", "qcow2", wanted, "1M");
    for (const change of changes) {
      for (const request of requests) {
        await shared.tree.files.unlink(image);
        await Deno.copyFile(wanted, image);
        await registry.write(theirs, xml);
        await index.publish();
        await delay(15); // more than a tick of the file system's clock
        await index.publish();
        await vms.index.publish(); // drops the cached indexes
        if (moment === "before") await change();
        else meddle = change;
        await assert.rejects(request(), { code: "disk_in_use", message: /VM "db"/ }, `${change} ${request}`);
      }
    }
  });
}

Deno.test("the base of a snapshot of another host's VM cannot be used either", () =>
  withOtherHost(async ({ host: { vms }, theirs, registry }) => {
    const xml = await registry.read(theirs) ?? "";
    const [source = ""] = /<source file=.*?>/.exec(xml) ?? [];
    const snapshot = source.replace("web.qcow2", "web.s1");
    await registry.write(
      theirs,
      xml.replace(source, `${snapshot}<backingStore type='file'>${source}</backingStore>`),
    );
    const thief = { ...WEB, name: "thief", osdisk: FOUND };
    await assert.rejects(vms.create({ vmdef: thief, host: "" }), isTaken("vmdef.osdisk.path", theirs));
  }));

Deno.test("a disk that another host's VM has by another path is neither given away nor deleted", () =>
  withOtherHost(async ({ host: { vms, shared }, theirs, registry }) => {
    const xml = await registry.read(theirs) ?? "";
    await Deno.symlink("web.qcow2", shared.at("/vms/ds/alias.qcow2"));
    await Deno.symlink(".", shared.at("/vms/ds/old"));
    for (const name of ["alias.qcow2", "old/web.qcow2"]) {
      await registry.remove(theirs);
      const mine = await vms.create({ vmdef: { ...WEB, osdisk: FOUND }, host: "" });
      await registry.write(theirs, xml.replace(OS_DISK.path, `/vms/ds/${name}`));
      const { warning } = await vms.delete(mine, { deletestorage: true, now: true });
      assert.match(warning ?? "", new RegExp(`is kept: it belongs to VM "web" .*, as "/vms/ds/${name}"$`));
      const thief = { ...WEB, name: "thief", osdisk: FOUND };
      await assert.rejects(vms.create({ vmdef: thief, host: "" }), /belongs to VM "web" .*, as "/);
    }
    assert.ok((await Deno.stat(shared.at(OS_DISK.path))).isFile);
  }));

Deno.test("a disk that a VM of another host has by now is kept when its VM here is deleted", () =>
  withOtherHost(async ({ host: { vms, shared }, theirs, registry }) => {
    const xml = await registry.read(theirs) ?? "";
    await registry.remove(theirs);
    const mine = await vms.create({ vmdef: { ...WEB, osdisk: FOUND }, host: "" });
    await registry.write(theirs, xml);
    await vms.delete(mine, { deletestorage: true });
    assert.deepEqual(await shared.names(), ["web.qcow2"]);
  }));

Deno.test("a disk that another host's VM shares or only reads is not deleted, and gets no writer if it is read", () =>
  withOtherHost(async ({ host: { vms, shared }, theirs, registry }) => {
    const xml = await registry.read(theirs) ?? "";
    const uses = {
      readonly: xml.replace("</disk>", "<readonly/></disk>"),
      cdrom: xml.replace("device='disk'", "device='cdrom'"),
      shareable: xml.replace("</disk>", "<shareable/></disk>"),
    };
    for (const [use, definition] of Object.entries(uses)) {
      assert.notEqual(definition, xml);
      await registry.write(theirs, definition);
      const create = (readonly: boolean) =>
        vms.create({ vmdef: { ...WEB, name: "mine", osdisk: { ...FOUND, readonly } }, host: "" });
      if (use === "shareable") await assert.rejects(create(true), /is written by VM "web"/);
      else {
        await assert.rejects(create(false), /is read by VM "web"/);
        const { warning } = await vms.delete(await create(true), { deletestorage: true, now: true });
        assert.match(warning ?? "", /is kept: it is read-only/);
        await registry.remove(theirs);
      }
      const mine = await create(false);
      await registry.write(theirs, definition);
      const { warning } = await vms.delete(mine, { deletestorage: true, now: true });
      const kept = `^disk "${OS_DISK.path}" is kept: it belongs to VM "web" \\(${theirs}\\) of host `;
      assert.match(warning ?? "", new RegExp(kept), use);
      assert.deepEqual(await shared.names(), ["web.qcow2"], use);
    }
  }));

Deno.test("a file of another host that is not UTF-8, or too large, has the disks that it names, and no others", () =>
  withOtherHost(async ({ host: { vms, shared }, theirs }) => {
    const file = shared.at(`/vms/xml/${OTHER_HOST}/${theirs}.xml`);
    const xml = await Deno.readTextFile(file);
    const latin1 = xml.replace("<devices>", "<description>B\xfcro</description><devices>");
    await Deno.writeFile(file, Uint8Array.from(latin1, (character) => character.charCodeAt(0)));
    await Deno.writeTextFile(shared.at(`/vms/xml/${OTHER_HOST}/${numberedUuid(7)}.xml`), "x".repeat(5 << 20));
    const own = { ...OS_DISK, path: "/vms/ds/own.qcow2" };
    const mine = await vms.create({ vmdef: { ...WEB, name: "mine", osdisk: own }, host: "" });
    const thief = { ...WEB, name: "thief", osdisk: FOUND };
    await assert.rejects(vms.create({ vmdef: thief, host: "" }), /"\/vms\/ds\/web.qcow2" belongs to VM/);
    assert.equal((await vms.delete(mine, { deletestorage: true, now: true })).warning, undefined);
  }));

Deno.test("a definition of another host that cannot be read has every disk that it names", () =>
  withOtherHost(async ({ host: { vms }, theirs, registry }) => {
    await registry.write(theirs, `<domain><file>${OS_DISK.path}</file>&broken;`);
    await assert.rejects(vms.create({ vmdef: { ...WEB, osdisk: FOUND }, host: "" }), /belongs to VM/);
  }));

Deno.test("a local file does not belong to another host's VM that has a file with the same path", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const path = shared.dir.at("images/debian.qcow2");
  const debian = (vm: string) =>
    testDomainXml({ uuid: vm, name: "debian" }).replace("/vms/ds/debian.qcow2", path);
  const [mine, theirs] = [numberedUuid(5), numberedUuid(6)];
  await hypervisor.define(debian(mine));
  await monitor.refresh(mine);
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(theirs, debian(theirs));
  const obstacles = async () =>
    (await vms.checkImport({ host: "", vm: mine, xml: "", newids: false }, mine)).obstacles;
  assert.deepEqual(await obstacles(), []);
  shared.mountsSeem("nfs4");
  assert.match((await obstacles())[0]?.message ?? "", new RegExp(`belongs to VM "debian" \\(${theirs}\\)`));
});

Deno.test("a disk is not deleted if another host's VM has it in a storage pool", async () => {
  const hangs = new VirtxError("timeout", "libvirt does not answer");
  const pools = [() => Promise.resolve("/vms/ds"), undefined, () => Promise.reject(hangs)];
  for (const [at, poolDirectory] of pools.entries()) {
    await using host = await VmHost.start();
    const { vms, shared, host: { hypervisor } } = host;
    if (poolDirectory) hypervisor.poolDirectory = poolDirectory;
    const vm = await vms.create({
      vmdef: { ...SMALL_VMDEF, osdisk: diskAt("/vms/ds/debian.qcow2") },
      host: "",
    });
    const theirs = numberedUuid(6);
    const xml = testDomainXml({ uuid: theirs, name: "debian" })
      .replace("file='/vms/ds/debian.qcow2'", "pool='images' volume='debian.qcow2'");
    await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(theirs, xml);
    const { warning } = await vms.delete(vm, { deletestorage: true });
    assert.match(
      warning ?? "",
      at === 0
        ? /is kept: it belongs to VM "debian".*\.xml$/
        : /VM "debian".*, if that has its storage pool "images"/,
    );
    assert.deepEqual(await shared.names(), ["debian.qcow2"]);
  }
});

Deno.test("a file to which a link of this host leads on shared storage may be another host's VM's", async () => {
  await using shared = await SharedStorage.create();
  const [pool, link] = [shared.dir.at("pool"), shared.dir.at("images")];
  await Deno.mkdir(pool);
  await Deno.symlink(pool, link);
  await Deno.writeTextFile(`${pool}/debian.qcow2`, "");
  const { libc } = shared;
  const { readKernelFile } = libc;
  libc.readKernelFile = (path) =>
    `${readKernelFile.call(libc, path)}999 1 0:99 / ${pool} rw - nfs4 server:/images rw\n`;
  const path = `${link}/debian.qcow2`;
  const theirs = numberedUuid(6);
  const xml = testDomainXml({ uuid: theirs, name: "debian" }).replace("/vms/ds/debian.qcow2", path);
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(theirs, xml);
  const registry = new Registry({ tree: shared.tree, hostUuid: numberedUuid(1) });
  const storage = shared.storage();
  const sources = [
    new RegisteredDisks({
      hypervisor,
      index: indexOf(registry, storage, numberedUuid(1)),
      storage,
      hostName: () => "virt2",
    }),
  ];
  const users = await new DiskUsers({ sources, storage }).users([path], numberedUuid(5));
  assert.match(users.get(path) ?? "", /^VM "debian"/);
});

Deno.test("a LUN is not free if a VM of another host has a partition of it, nor the other way round", async () => {
  await using shared = await SharedStorage.create();
  fakeDevices(shared.libc);
  const [lun = "", boot = "", rest = ""] = Object.keys(DEVICES);
  const registry = new Registry({ tree: shared.tree, hostUuid: numberedUuid(1) });
  const storage = shared.storage();
  const sources = [
    new RegisteredDisks({
      hypervisor,
      index: indexOf(registry, storage, numberedUuid(1)),
      storage,
      hostName: () => "virt2",
    }),
  ];
  const disks = new DiskUsers({ sources, storage });
  const theirs = new Registry({ tree: shared.tree, hostUuid: OTHER_HOST });
  const vm = numberedUuid(5);
  const takenWith = async (path: string, wanted: string) => {
    const disk = `<disk type='block' device='lun'><source dev='${path}'/></disk>`;
    await theirs.write(vm, `<domain><name>web</name><uuid>${vm}</uuid><devices>${disk}</devices></domain>`);
    return (await disks.users([wanted], numberedUuid(6), "write")).get(wanted);
  };
  assert.match(
    await takenWith(boot, lun) ?? "",
    new RegExp(`\\(${vm}\\) of host virt2, by .*, as "${boot}"$`),
  );
  assert.match(await takenWith(lun, boot) ?? "", new RegExp(`, as "${lun}"$`));
  assert.equal(await takenWith(boot, rest), undefined);
});
