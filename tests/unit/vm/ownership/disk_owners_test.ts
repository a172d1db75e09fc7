// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { deviceKey, imageKey } from "../../../../lib/model/storage/lease_key.ts";
import { DiskBus, DiskDevice, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import type { Change } from "../../../../lib/registry/change.ts";
import { hostRecords } from "../../../../lib/registry/host_record.ts";
import { Journal } from "../../../../lib/registry/journal.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { awaitedLater } from "../../../../lib/std/background.ts";
import { worldWideName } from "../../../../lib/storage/drivers/lun/block_devices.ts";
import type { DiskOwners } from "../../../../lib/vm/ownership/disk_owners.ts";
import { DEVICES, fakeDevices } from "../../../support/fake_devices.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { testDomainXml } from "../../../support/test_driver.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const OTHER_HOST = numberedUuid(2);
const OTHER_VM = numberedUuid(3);
const CHANGE = numberedUuid(4);
const PATH = "/vms/ds/web.qcow2";
const WEB: Vmdef = { ...SMALL_VMDEF, name: "web", osdisk: diskAt(PATH, { size: 8 }) };
const FOUND: Vmdef = { ...WEB, osdisk: { ...WEB.osdisk, size: 0, prov: DiskProvisioning.none } };
/** What another host's VM with the disk looks like in its registry. */
const THEIRS = testDomainXml({ uuid: OTHER_VM, name: "web" });
const KEY = imageKey(PATH) ?? "";

/** Has another host record that the disk is its VM's; an hour ago, unless told. */
async function recordTheirs(
  host: VmHost,
  { change, young = false }: { change?: string; young?: boolean } = {},
) {
  const { generation = 0 } = await host.diskRecords.read(KEY) ?? {};
  const value = { path: PATH, vm: OTHER_VM, host: OTHER_HOST, change };
  assert.ok(await host.diskRecords.replace(KEY, generation, value));
  if (!young) await host.age(KEY);
}

function isTaken(error: unknown): boolean {
  assert.ok(error instanceof VirtxError, String(error));
  assert.equal(error.kind, "conflict", error.message);
  assert.match(
    `${error.message} ${error.issues[0]?.message}`,
    new RegExp(`belongs to VM ".*" \\(${OTHER_VM}\\) of host`),
  );
  return true;
}

function otherJournal({ shared }: VmHost): Journal {
  return new Journal({ tree: shared.tree, hostUuid: OTHER_HOST, log: silentLogger });
}

function changeOf(fields: Partial<Change>): Change {
  const none = { oldXml: undefined, newXml: undefined, created: [], removed: [] };
  return { id: CHANGE, op: "create", vm: OTHER_VM, phase: "prepared", startedAt: 1, ...none, ...fields };
}

Deno.test("a disk is recorded as its VM's from its creation to the VM's deletion, with its storage or without", async () => {
  for (const deletestorage of [true, false]) {
    await using host = await VmHost.start();
    const vm = await host.vms.create({ vmdef: WEB, host: "" });
    assert.equal((await host.diskRecords.read(KEY))?.value?.vm, vm);
    const data = diskAt("/vms/ds/data.raw", { size: 4 });
    await host.vms.update(vm, { vmdef: { ...WEB, disks: [data] }, deletestorage });
    assert.deepEqual(await host.owned(), [data.path, PATH]);
    await host.vms.update(vm, { vmdef: WEB, deletestorage });
    assert.deepEqual(await host.owned(), [PATH]);
    await host.vms.delete(vm, { deletestorage });
    assert.deepEqual(await host.owned(), []);
  }
});

Deno.test("a record is in force while it is young, its change is open, or a registry names the disk", async () => {
  const reasons: ((host: VmHost) => Promise<unknown>)[] = [
    (host) => recordTheirs(host, { young: true }),
    async (host) => {
      await recordTheirs(host, { change: CHANGE });
      await otherJournal(host).write(changeOf({ newXml: THEIRS }));
    },
    async (host) => {
      await recordTheirs(host);
      await new Registry({ tree: host.shared.tree, hostUuid: OTHER_HOST }).write(OTHER_VM, THEIRS);
    },
  ];
  for (const prepare of reasons) {
    await using host = await VmHost.start();
    await prepare(host);
    const before = await host.state();
    const verdict = await host.vms.checkCreate({ vmdef: WEB, host: "" });
    assert.deepEqual(verdict.obstacles.map(({ field }) => field), ["vmdef.osdisk.path"]);
    await assert.rejects(host.vms.create({ vmdef: WEB, host: "" }), isTaken);
    assert.deepEqual(await host.state(), before);
    assert.equal((await host.diskRecords.read(KEY))?.value?.vm, OTHER_VM);
  }
});

Deno.test("changes that a host has left open block disks only until the host is removed, and the error says so", async () => {
  await using host = await VmHost.start();
  await recordTheirs(host, { change: CHANGE });
  await otherJournal(host).write(changeOf({ newXml: THEIRS }));
  const hosts = hostRecords(host.shared.tree);
  const def = {
    name: "virt2",
    cpuarch: { arch: "x86_64", vendor: "" },
    cpudef: { model: "", nodes: 0, sockets: 0, cores: 0, threads: 0 },
    osid: "",
    osv: "",
  };
  await hosts.replace(OTHER_HOST, 0, { host: OTHER_HOST, def });
  const { obstacles } = await host.vms.checkCreate({ vmdef: WEB, host: "" });
  assert.match(obstacles[0]?.message ?? "", /gone permanently, once it is removed: virtx host remove \S+$/);
  await hosts.replace(OTHER_HOST, 1, undefined); // as KnownHosts does
  await host.vms.create({ vmdef: WEB, host: "" });
  assert.deepEqual(await otherJournal(host).list(), [changeOf({ newXml: THEIRS })]);
});

/** The steps at which no definition has the disk any more, and the file is still there. */
const DELETIONS: Record<string, (vms: VmHost["vms"], vm: string) => Promise<unknown>> = {
  "delete.unregistered": (vms, vm) => vms.delete(vm, { deletestorage: true }),
  "update.committed": (vms, vm) => vms.update(vm, { vmdef: { ...WEB, osdisk: NEXT }, deletestorage: true }),
};
const NEXT = diskAt("/vms/ds/next.raw", { size: 4 });

Deno.test("until a disk is deleted nobody gets it, though no definition has it any more", async () => {
  for (const [step, remove] of Object.entries(DELETIONS)) {
    let look = () => Promise.resolve();
    await using host = await VmHost.start((point) => point === step ? look() : undefined);
    const vm = await host.vms.create({ vmdef: WEB, host: "" });
    await host.age(KEY);
    let fields: string[] = [];
    look = async () => {
      await host.host.monitor.refresh(vm);
      const { obstacles } = await host.vms.checkCreate({ vmdef: { ...FOUND, name: "new" }, host: "" });
      fields = obstacles.map(({ field }) => field);
    };
    await remove(host.vms, vm);
    assert.deepEqual(fields, ["vmdef.osdisk.path"], step);
    assert.ok(!(await host.shared.names()).includes("web.qcow2"));
    await host.vms.create({ vmdef: { ...WEB, name: "new" }, host: "" });
  }
});

Deno.test("a disk that another VM gets while its deletion takes very long stays", async () => {
  for (const [step, remove] of Object.entries(DELETIONS)) {
    let take = () => Promise.resolve();
    await using host = await VmHost.start((point) => point === step ? take() : undefined);
    const vm = await host.vms.create({ vmdef: WEB, host: "" });
    take = () => recordTheirs(host, { young: true });
    await remove(host.vms, vm);
    assert.ok((await host.shared.names()).includes("web.qcow2"), step);
    assert.equal((await host.diskRecords.read(KEY))?.value?.vm, OTHER_VM);
  }
});

Deno.test("a record that nothing confirms blocks nobody", async () => {
  const histories: ((host: VmHost) => Promise<unknown>)[] = [
    (host) => recordTheirs(host, { change: CHANGE }), // it was undone by a host that then died
    async (host) => { // it was made while the storage's clock was a year ahead
      await recordTheirs(host);
      await host.age(KEY, -31_536_000_000);
    },
    async (host) => { // the disk was taken from the VM by other tools
      await recordTheirs(host);
      const without = testDomainXml({ uuid: OTHER_VM, name: "other" });
      await new Registry({ tree: host.shared.tree, hostUuid: OTHER_HOST }).write(OTHER_VM, without);
    },
  ];
  for (const prepare of histories) {
    await using host = await VmHost.start();
    await prepare(host);
    const vm = await host.vms.create({ vmdef: WEB, host: "" });
    assert.equal((await host.diskRecords.read(KEY))?.value?.vm, vm);
  }
});

Deno.test("a VM without a record gets one when it starts, and does not start on another's disk", async () => {
  await using host = await VmHost.start();
  const { vms, diskRecords, shared } = host;
  const vm = await vms.create({ vmdef: WEB, host: "" });
  await Deno.remove(`${shared.root}/.virtxd`, { recursive: true });
  await vms.boot(vm, { cloud_init: [] });
  assert.equal((await diskRecords.read(KEY))?.value?.vm, vm);
  await vms.shutdown(vm, { force: 2 });
  await recordTheirs(host, { young: true });
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), isTaken);
});

/** The identifiers that the kernel has of one LUN, with multipath and without, and of virtual disks. */
const IDENTIFIERS: Readonly<Record<string, string>> = {
  "/dev/disk/by-id/wwn-0x60014055a5a5a5a5a5a5a5a5a5a5a5a5": "naa.60014055a5a5a5a5a5a5a5a5a5a5a5a5",
  "/dev/mapper/mpatha": "mpath-360014055a5a5a5a5a5a5a5a5a5a5a5a5",
  "/dev/sdb": "t10.QEMU    QEMU HARDDISK   drive-scsi0-0-0-1",
  "/dev/sdc": "t10.QEMU    QEMU HARDDISK   drive-scsi0-0-0-1",
};

/** Defines a VM that writes to a block device. */
async function defineOn(
  { host: { hypervisor, monitor } }: VmHost,
  vm: string,
  path: string,
): Promise<string> {
  const def = { ...WEB, name: vm.slice(-4), osdisk: diskAt(path, { prov: DiskProvisioning.none }) };
  const xml = buildDomainXml(vm, def, monitor.context(def.firmware));
  await hypervisor.define(xml);
  await monitor.refresh(vm);
  return xml;
}

Deno.test("a LUN belongs to one VM, whatever its name is on each host; virtual disks of one name are not one", async () => {
  await using host = await VmHost.start();
  const { vms, shared, registry, host: { hypervisor, monitor } } = host;
  shared.libc.blockDeviceName = (path) => IDENTIFIERS[path];
  const [wwn = "", mapper = "", ...virtual] = Object.keys(IDENTIFIERS);
  const [vm, other] = [numberedUuid(5), OTHER_VM];
  const theirs = await defineOn(host, other, mapper);
  await vms.boot(other, { cloud_init: [] });
  await vms.shutdown(other, { force: 2 });
  await defineOn(host, vm, wwn);
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), isTaken);

  // The VM is on another host now, and its record is old.
  await hypervisor.undefine(other);
  await monitor.refresh(other);
  await registry.remove(other);
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(other, theirs);
  const [key = ""] = await host.diskRecords.keys();
  await host.age(key);
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), isTaken);
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).remove(other);
  await vms.boot(vm, { cloud_init: [] });
  assert.deepEqual(await host.owned(), [wwn]);

  for (const [at, path] of virtual.entries()) {
    await defineOn(host, numberedUuid(50 + at), path);
    await vms.boot(numberedUuid(50 + at), { cloud_init: [] });
  }
  assert.deepEqual(await host.owned(), [wwn]);
});

/** Has the LUNs, partitions and volumes of {@link DEVICES}, with names that all hosts know them by. */
async function hostWithPartitions(): Promise<VmHost> {
  const host = await VmHost.start();
  fakeDevices(host.shared.libc);
  host.shared.libc.blockDeviceName = (path) => {
    const device = DEVICES[path] ?? path.replace("/dev/", "");
    const part = /^sda(\d)$/.exec(device)?.[1];
    if (device.startsWith("dm-")) return `LVM-${device}`;
    return `naa.60014055a5a5a5a5${part === undefined ? "" : `-part${part}`}`;
  };
  return host;
}

/** Has another host take a device for its VM. */
async function takeElsewhere({ diskRecords, shared }: VmHost, path: string): Promise<void> {
  const key = deviceKey(worldWideName(shared.libc.blockDeviceName(path) ?? "") ?? "");
  assert.ok(await diskRecords.replace(key, 0, { path, vm: OTHER_VM, host: OTHER_HOST }));
}

Deno.test("a LUN, a part of it and a volume on that do not go to VMs of two hosts", async () => {
  const [lun = "", boot = "", rest = "", volume = ""] = Object.keys(DEVICES);
  for (const [theirs, refused, free] of [[boot, lun, rest], [lun, boot], [rest, volume, boot]] as const) {
    await using host = await hostWithPartitions();
    await takeElsewhere(host, theirs ?? "");
    const vm = numberedUuid(5);
    await defineOn(host, vm, refused ?? "");
    await assert.rejects(host.vms.boot(vm, { cloud_init: [] }), isTaken);
    assert.deepEqual(await host.owned(), [theirs]);
    if (free === undefined) continue;
    await defineOn(host, numberedUuid(6), free);
    await host.vms.boot(numberedUuid(6), { cloud_init: [] });
  }
});

Deno.test("a host gives a LUN back if another one takes a part of it at the same instant", async () => {
  const [lun = "", boot = ""] = Object.keys(DEVICES);
  await using host = await hostWithPartitions();
  const update = host.diskRecords.update.bind(host.diskRecords);
  host.diskRecords.update = async (...args) => {
    const before = await update(...args);
    host.diskRecords.update = update;
    await takeElsewhere(host, boot);
    return before;
  };
  await defineOn(host, numberedUuid(5), lun);
  await assert.rejects(host.vms.boot(numberedUuid(5), { cloud_init: [] }), isTaken);
  assert.deepEqual(await host.owned(), [boot]);
});

Deno.test("VMs share a LUN only if each of them declares it", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  shared.libc.blockDeviceName = (path) => IDENTIFIERS[path];
  const [path = ""] = Object.keys(IDENTIFIERS);
  const osdisk = diskAt(path, {
    device: DiskDevice.lun,
    bus: DiskBus.virtioScsi,
    prov: DiskProvisioning.none,
    size: 0,
  });
  const xmlOf = (vm: string) =>
    buildDomainXml(vm, { ...WEB, name: vm.slice(-4), osdisk }, monitor.context(WEB.firmware));
  const declared = (xml: string) => xml.replace("</disk>", "<shareable/></disk>");

  const registry = new Registry({ tree: shared.tree, hostUuid: OTHER_HOST });
  await registry.write(OTHER_VM, xmlOf(OTHER_VM));
  const key = deviceKey(worldWideName(IDENTIFIERS[path] ?? "") ?? "");
  assert.ok(await host.diskRecords.replace(key, 0, { path, vm: OTHER_VM, host: OTHER_HOST }));
  await host.age(key);

  const vm = numberedUuid(5);
  for (const xml of [xmlOf(vm), declared(xmlOf(vm))]) {
    await hypervisor.define(xml);
    await monitor.refresh(vm);
    await assert.rejects(vms.boot(vm, { cloud_init: [] }), (error) => {
      assert.match(String(error), /each of them declares it <shareable\/>/);
      return isTaken(error);
    });
  }
  await registry.write(OTHER_VM, declared(xmlOf(OTHER_VM)));
  await vms.boot(vm, { cloud_init: [] });
});

Deno.test("a VM keeps the record of a LUN that it gets by another name", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  shared.libc.blockDeviceName = (path) => IDENTIFIERS[path];
  const vm = numberedUuid(5);
  for (const path of Object.keys(IDENTIFIERS).slice(0, 2)) {
    await defineOn(host, vm, path);
    await vms.boot(vm, { cloud_init: [] });
    assert.deepEqual(await host.owned(), [path]);
    await vms.shutdown(vm, { force: 2 });
  }
  await vms.delete(vm, { deletestorage: false });
  assert.deepEqual(await host.owned(), []);
});

Deno.test("a disk that another VM has by record stays when a VM that has it too is deleted with its storage", async () => {
  await using host = await VmHost.start();
  const vm = await host.vms.create({ vmdef: WEB, host: "" });
  await recordTheirs(host, { young: true });
  await host.vms.delete(vm, { deletestorage: true });
  assert.deepEqual(await host.shared.names(), ["web.qcow2"]);
  assert.equal((await host.diskRecords.read(KEY))?.value?.vm, OTHER_VM);
});

/** A host on which a change failed at a step and waits to be settled. */
async function interrupted(step: string): Promise<{ host: VmHost; vm: string }> {
  let armed = true;
  const host = await VmHost.start((point) => {
    if (point !== step || !armed) return;
    armed = false;
    throw new VirtxError("storage", "injected");
  });
  const vm = await host.vms.create({ vmdef: WEB, host: "" });
  return { host, vm };
}

Deno.test("a deletion that is finished late does not delete what has the name by then", async () => {
  const takers: ((host: VmHost) => Promise<unknown>)[] = [
    (host) => recordTheirs(host, { young: true }),
    // a host that writes no records
    ({ shared }) => new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(OTHER_VM, THEIRS),
  ];
  for (const take of takers) {
    const { host, vm } = await interrupted("delete.deleted");
    await using _host = host;
    await assert.rejects(host.vms.delete(vm, { deletestorage: true }), /injected/);
    assert.deepEqual(await host.shared.names(), []);
    await Deno.writeTextFile(`${host.shared.root}/ds/web.qcow2`, "another guest's");
    await take(host);
    await host.vms.recover();
    assert.deepEqual(await host.journal.list(), []);
    assert.deepEqual(await host.shared.names(), ["web.qcow2"]);
  }
});

Deno.test("a creation that is undone late does not take away what another VM has by then", async () => {
  await using host = await VmHost.start();
  const { shared, journal, vms } = host;
  const storage = shared.storage();
  const created = await storage.disks.plan(WEB.osdisk, "tag");
  const vm = numberedUuid(9);
  const xml = testDomainXml({ uuid: vm, name: "web" });
  await journal.write(changeOf({ vm, newXml: xml, created: [created] }));
  await storage.disks.provision(created, WEB.osdisk);
  await new Registry({ tree: shared.tree, hostUuid: OTHER_HOST }).write(OTHER_VM, THEIRS);
  await vms.recover();
  assert.deepEqual(await journal.list(), []);
  assert.deepEqual(await shared.names(), ["web.qcow2"]);
});

Deno.test("a record that cannot be read blocks the disk, but not the deletion of a VM, and the error names the file", async () => {
  await using host = await VmHost.start();
  const vm = await host.vms.create({ vmdef: WEB, host: "" });
  const file = `${host.shared.root}/.virtxd/disks/${KEY}/7.json`;
  await Deno.writeTextFile(file, "{}");
  const named = { kind: "conflict", message: /7\.json cannot be understood/ } as const;
  await assert.rejects(host.vms.boot(vm, { cloud_init: [] }), named);
  await host.vms.delete(vm, { deletestorage: true });
  assert.deepEqual(await host.shared.names(), ["web.qcow2"]);
  await assert.rejects(host.vms.create({ vmdef: FOUND, host: "" }), named);
});

Deno.test("a disk's record is only written once the step before it has succeeded", async () => {
  await using host = await VmHost.start();
  const owners = host.vms.owners as DiskOwners;
  const refused = awaitedLater(Promise.reject(new VirtxError("conflict", "the name is taken")));
  await assert.rejects(owners.take(OTHER_VM, [PATH], CHANGE, { after: refused }), /name is taken/);
  assert.equal(await host.diskRecords.read(KEY), undefined);
  await owners.take(OTHER_VM, [PATH], CHANGE, { after: Promise.resolve() });
  assert.equal((await host.diskRecords.read(KEY))?.value?.vm, OTHER_VM);
});
