// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/build.ts";
import { declaredChain } from "../../../../lib/domain_xml/checks/disk_files.ts";
import { planInPlace } from "../../../../lib/features/backups/model/restore/in_place.ts";
import { UndefineFlag } from "../../../../lib/libvirt/bindings/constants.ts";
import { undefineFlags } from "../../../../lib/libvirt/bindings/domain.ts";
import { Hypervisor } from "../../../../lib/libvirt/hypervisor.ts";
import { DiskManagement, DiskProvisioning, Firmware, NetType } from "../../../../lib/model/enums.ts";
import { imageKey, leaseKey } from "../../../../lib/model/storage/lease_key.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { MessageLike } from "../../../../lib/model/message.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { DeletedVms } from "../../../../lib/vm/changes/deleted_vms.ts";
import type { VmService } from "../../../../lib/vm/service/service.ts";
import type { FaultHook } from "../../../../lib/std/fault.ts";
import { UnsettledChange } from "../../../../lib/vm/operations/unsettled_change.ts";
import { writeLease } from "../../../support/sanlock_lease.ts";
import { run } from "../../../support/run.ts";
import { ScriptedPeers } from "../../../support/scripted_peers.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { SealedHosts } from "../../registry/support/sealed_hosts.ts";
import { Mounted } from "../../../support/mounted.ts";

const PATH = "/vms/ds/web/os.qcow2";
const WEB = { ...SMALL_VMDEF, name: "web", osdisk: diskAt(PATH) };

function deletedOf(
  { shared, host, registry, vms, trashSecrets }: VmHost,
  define = async (...args: Parameters<VmService["forTrash"]["define"]>): Promise<MessageLike | undefined> =>
    await vms.forTrash.define(...args),
  fault?: FaultHook,
  hostUuid = host.monitor.uuid,
): DeletedVms {
  return new DeletedVms({
    hostUuid,
    trash: shared.storage(fault && { fault }).trash,
    ...vms.forTrash,
    inventory: host.inventory,
    registry,
    define,
    secrets: trashSecrets,
    log: silentLogger,
  });
}

Deno.test("another tool's overlays go to the trash with the disk's own file, and return on it", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const deleted = deletedOf(host);
  const template = "/vms/ds/template.qcow2";
  const overlays = ["/vms/ds/web/os.snap1", "/vms/ds/web/top.qcow2"] as const;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const chain = [template, PATH, ...overlays];
  for (const [at, path] of chain.entries()) {
    const base = at === 0 ? [] : ["-u", "-F", "qcow2", "-b", chain[at - 1] ?? ""];
    await run("qemu-img", "create", "-f", "qcow2", ...base, shared.at(path), "4M");
  }
  await hypervisor.define((await hypervisor.definition(uuid)).replace(PATH, overlays[1]));
  await monitor.refresh(uuid);
  const restored = async (name?: string): Promise<readonly string[]> => {
    await vms.delete(uuid, { deletestorage: true });
    assert.deepEqual(await shared.names(), ["template.qcow2"]);
    const [entry, ...others] = await deleted.list();
    const { vm, files, warnings } = await deleted.restore(entry?.id ?? "", { name });
    assert.deepEqual([vm, warnings, others], [uuid, [], []]);
    return files;
  };
  assert.deepEqual(await restored(), chain.slice(1).toReversed());
  const moved = await restored("shop");
  assert.deepEqual(moved, chain.slice(1).toReversed().map((path) => path.replace("web", "shop")));
  const named = await host.storage.reach.chain(moved[0] ?? "", true);
  assert.deepEqual(named.map(({ path }) => path), [...moved, template]);
  assert.deepEqual(await restored(), moved);
});

/** A VM with a backup, to which another tool has then given an overlay. */
async function overlaid(host: VmHost, overlay: string, man: DiskManagement) {
  const { vms, shared, storage, host: { hypervisor, monitor } } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const { def } = await vms.get(uuid);
  if (man !== def.osdisk.man) {
    const osdisk = { ...def.osdisk, man, prov: DiskProvisioning.none };
    await vms.update(uuid, { vmdef: { ...def, osdisk }, deletestorage: false });
  }
  const backups = await vms.backupService.backups();
  const backup = await backups.take(uuid, { pool: "/vms", full: true, exclude: [], deadline: 1 });
  await run("qemu-img", "create", "-f", "qcow2", "-u", "-F", "qcow2", "-b", PATH, shared.at(overlay), "4M");
  const edit = async (change: (xml: string) => string): Promise<void> => {
    await hypervisor.define(change(await hypervisor.definition(uuid)));
    await monitor.refresh(uuid);
  };
  // libvirt only names the backing file after a snapshot of a running guest.
  const base = `<backingStore type='file'><format type='qcow2'/><source file='${PATH}'/></backingStore>`;
  await edit((xml) => xml.replace(`${PATH}'/>`, `${overlay}'/>${overlay.endsWith(".qcow2") ? base : ""}`));
  return {
    uuid,
    edit,
    async restore(): Promise<string> {
      const { vmdef } = planInPlace((await vms.get(uuid)).def, { backup, backups: [] });
      const { trash } = await vms.update(uuid, { vmdef, deletestorage: true });
      assert.ok(trash?.undoes);
      return trash.id;
    },
    /** Requires that both the definition and the headers have this chain. */
    async requireChain(...files: readonly string[]): Promise<void> {
      const declared = declaredChain(await hypervisor.definition(uuid), overlay);
      assert.deepEqual(declared, files.map((file) => ({ file, format: "qcow2" })));
      assert.deepEqual(await storage.reach.requireContained(overlay, true), files);
    },
  };
}

for (const overlay of ["/vms/ds/web/os.snap1", "/vms/ds/web/top.qcow2"]) {
  Deno.test(`the undo of a restore brings back the overlay ${overlay} on its backing file`, async () => {
    await using host = await VmHost.start();
    const { vms, shared } = host;
    const deleted = deletedOf(host);
    const { uuid, edit, restore, requireChain } = await overlaid(host, overlay, DiskManagement.managed);
    const disk = async () => (await vms.get(uuid)).def.osdisk;
    const { id: diskId } = await disk();
    const id = await restore();
    assert.deepEqual((await deleted.list())[0]?.files.map(({ path }) => path), [overlay, PATH]);
    assert.equal((await deleted.undo(id, { isDryRun: true })).disks[0]?.earlier, overlay);
    const undone = await deleted.undo(id);
    assert.deepEqual(undone.warnings, []);
    await requireChain(overlay, PATH);

    // The undo is reversed, and another file takes the place of the backing file.
    const { entry } = await deleted.undo(undone.entry);
    await Deno.writeTextFile(shared.at(PATH), "another's");
    assert.deepEqual((await deleted.undo(entry)).warnings, []);
    const moved = `/vms/ds/web/os.restored-${entry.slice(-4)}.qcow2`;
    await requireChain(overlay, moved);
    assert.equal(await Deno.readTextFile(shared.at(PATH)), "another's");
    assert.equal((await disk()).id, diskId);

    await edit((xml) => xml.replace(/<backingStore .*<\/backingStore>/s, "").replace(overlay, moved));
    assert.equal((await disk()).id, diskId, "after a merge");
  });
}

Deno.test("an unmanaged overlay only returns while its backing file is as it was", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const deleted = deletedOf(host);
  const overlay = "/vms/ds/web/os.snap1";
  const { uuid, restore, requireChain } = await overlaid(host, overlay, DiskManagement.unmanaged);
  const id = await restore();
  const base = shared.at(PATH);
  await Deno.rename(base, `${base}.away`);
  await assert.rejects(deleted.undo(id), /backing file .*os\.qcow2.* is gone/);
  await Deno.rename(`${base}.away`, base);
  await Deno.utime(base, 0, new Date(Date.now() + 60_000));
  await assert.rejects(deleted.undo(id), /has been changed or replaced/);
  await Deno.utime(base, 0, 0);

  const info = shared.at(`/vms/ds/.virtxd/trash/${id}/info.json`);
  const recorded = await Deno.readTextFile(info);
  const outside = `<backingStore type='file'><source file='/vms/ds/../outside.raw'/></backingStore>`;
  await Deno.writeTextFile(info, recorded.replace(`${overlay}'/>`, `$&${outside}`));
  await assert.rejects(deleted.undo(id), /outside\.raw.* is in no pool/);
  await Deno.writeTextFile(info, recorded);

  const { entry } = await deleted.undo(id);
  await requireChain(overlay, PATH);
  const again = await deleted.undo(entry);
  const osdisk = diskAt(PATH, { size: 0, man: DiskManagement.unmanaged, prov: DiskProvisioning.none });
  const { def } = await vms.get(uuid);
  await vms.update(uuid, { vmdef: { ...def, disks: [osdisk] }, deletestorage: false });
  await assert.rejects(deleted.undo(again.entry), /is a disk of the VM by now/);
  await vms.update(uuid, { vmdef: def, deletestorage: false });
  await vms.create({ vmdef: { ...WEB, name: "other", nets: [], genid: "", osdisk }, host: "" });
  await assert.rejects(deleted.undo(again.entry), /belongs to VM "other"/);
});

Deno.test("a deleted VM comes back with its definition and disks, and is then like any other", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const custom = [{ name: "team", value: "blue" }];
  const uuid = await vms.create({ vmdef: { ...WEB, custom }, host: "" });
  const before = await host.state();
  await vms.delete(uuid, { deletestorage: true });
  const deleted = deletedOf(host);
  const [entry] = await deleted.list();
  assert.deepEqual(
    [entry?.vm, entry?.name, entry?.host, entry?.definition],
    [uuid, "web", host.host.monitor.uuid, true],
  );
  assert.deepEqual(entry?.custom, custom);
  assert.ok((entry?.until ?? 0) > (entry?.deleted ?? 0));

  assert.deepEqual(await deleted.restore(entry?.id ?? ""), { vm: uuid, files: [PATH], warnings: [] });
  assert.deepEqual(await host.state(), before);
  assert.equal(host.host.inventory.vm(uuid)?.name, "web");
  assert.deepEqual(await deleted.list(), []);
});

Deno.test("a VM of the prototype comes back without its leases, which ended with it", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const key = leaseKey(PATH);
  await writeLease(shared, PATH, undefined, uuid);
  const lease = `<lease><lockspace>__VIRTX__DISKS__</lockspace><key>${key}</key>` +
    `<target path='/vms/lock/${key}/${key}'/></lease>`;
  const before = await hypervisor.definition(uuid);
  await hypervisor.define(before.replace("</devices>", `${lease}</devices>`));
  await monitor.refresh(uuid);
  assert.match(await hypervisor.definition(uuid), /<lease>/);
  await vms.delete(uuid, { deletestorage: true });
  const deleted = deletedOf(host);
  const [entry] = await deleted.list();
  assert.equal((await deleted.restore(entry?.id ?? "")).vm, uuid);
  assert.equal(await hypervisor.definition(uuid), before);
});

Deno.test("files that somebody took out of the trash are reported when the others are restored, and a VM needs all of its files", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const deleted = deletedOf(host);
  const [data, more] = ["data", "more"].map((name) => diskAt(`/vms/ds/web/${name}.raw`));
  assert.ok(data && more);
  const uuid = await vms.create({ vmdef: { ...WEB, disks: [data, more] }, host: "" });
  const lose = async (n: number) => {
    const [entry] = await deleted.list();
    await Deno.remove(shared.at(`/vms/ds/.virtxd/trash/${entry?.id}/${n}`));
    return entry?.id ?? "";
  };

  await vms.update(uuid, { vmdef: WEB, deletestorage: true });
  const restored = await deleted.restore(await lose(1));
  assert.deepEqual(
    [restored.files.length, restored.warnings],
    [1, ["the trash does not have /vms/ds/web/more.raw any more"]],
  );

  await vms.delete(uuid, { deletestorage: true });
  const id = await lose(0);
  await Deno.writeTextFile(shared.at(PATH), "another's");
  await assert.rejects(
    deleted.restore(id),
    {
      kind: "conflict",
      message:
        /the trash does not have \/vms\/ds\/web\/os.qcow2 any more, so VM "web" cannot be defined again/,
    },
  );
  assert.equal(host.host.inventory.vm(uuid), undefined);
  assert.equal(await Deno.readTextFile(shared.at(PATH)), "another's");
});

Deno.test("disks that an update dropped come back alone", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const data = diskAt("/vms/ds/web/data.raw");
  const uuid = await vms.create({ vmdef: { ...WEB, disks: [data] }, host: "" });
  await vms.update(uuid, { vmdef: WEB, deletestorage: true });
  const deleted = deletedOf(host);
  const [entry] = await deleted.list();
  assert.equal(entry?.definition, false);
  assert.deepEqual(await deleted.restore(entry?.id ?? ""), { vm: "", files: [data.path], warnings: [] });
  assert.deepEqual(await shared.names(), ["web/", "web/data.raw", "web/os.qcow2"]);
});

Deno.test("a VM that is there, be it only in another host's registry, is not defined again, and its files come back", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const xml = await host.registry.read(uuid) ?? "";
  await vms.delete(uuid, { deletestorage: true });
  await new Registry({ tree: shared.tree, hostUuid: numberedUuid(9) }).write(uuid, xml);
  const deleted = deletedOf(host);
  const [entry] = await deleted.list();
  const { vm, files, warnings } = await deleted.restore(entry?.id ?? "");
  assert.deepEqual([vm, files], ["", [PATH]]);
  assert.match(warnings.join(), /VM "web" already exists, on host .*, so it is not defined again/);
  assert.equal(host.host.inventory.vm(uuid), undefined);
});

Deno.test("a VM that other tools have already defined again gets its disks back", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor } } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const xml = await hypervisor.definition(uuid);
  await vms.delete(uuid, { deletestorage: true });
  await hypervisor.define(xml);
  const deleted = deletedOf(host);
  const [{ id } = assert.fail()] = await deleted.list();
  const { vm, files, warnings } = await deleted.restore(id);
  assert.deepEqual([vm, files], ["", [PATH]]);
  assert.match(warnings.join(), /^VM "web" already exists, so it is not defined again$/);
  assert.deepEqual(await shared.names(), ["web/", "web/os.qcow2"]);
});

Deno.test("a VM gets its disk back although another one has its path by now, which then cannot start", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor, monitor } } = host;
  const nets = [{ name: "br0", nettype: NetType.bridge, model: 0, mac: "52:54:00:00:00:01" }] as const;
  const uuid = await vms.create({ vmdef: { ...WEB, nets }, host: "" });
  const before = await hypervisor.definition(uuid);
  await vms.delete(uuid, { deletestorage: true });
  const other = numberedUuid(7);
  const named = (mac: string) =>
    before.replaceAll(uuid, other).replace("<title>web", "<title>other").replace("52:54:00:00:00:01", mac);
  await hypervisor.define(named("52:54:00:00:00:01"));
  await monitor.refresh(other);
  assert.equal((await vms.recordDisks(other, [PATH])).size, 0);
  const deleted = deletedOf(host);
  const [{ id } = assert.fail()] = await deleted.list();
  const refused = { kind: "conflict", message: new RegExp(`VM "other" \\(${other}\\)`) } as const;

  await assert.rejects(deleted.restore(id), refused); // it may start at this moment
  await host.age(imageKey(PATH) ?? "");
  // This VM could only be recorded, and so the other one could start with its disk.
  await assert.rejects(deleted.restore(id), refused);
  assert.deepEqual(await shared.names(), []);

  await hypervisor.define(named("52:54:00:00:00:02"));
  await monitor.refresh(other);
  const { vm, files, warnings: [noBridge, ...warnings] } = await deleted.restore(id);
  assert.deepEqual([vm, files, warnings.length], [uuid, [PATH], 1]);
  assert.match(noBridge ?? "", /cannot start here: there is no bridge "br0"/);
  const isAlsoIn = new RegExp(`^disk "${PATH}" is also in the definition of VM "other" \\(${other}\\)`);
  assert.match(warnings.join(), isAlsoIn);
  await assert.rejects(vms.boot(other, { cloud_init: [] }), { message: /belongs to VM "web"/ });
  await vms.boot(uuid, { cloud_init: [] });
});

Deno.test("no other VM starts with a disk while that is being restored, and any can when the restore fails", async () => {
  await using host = await VmHost.start();
  const { vms, diskRecords, host: { hypervisor, monitor } } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const before = await hypervisor.definition(uuid);
  await vms.delete(uuid, { deletestorage: true });
  const other = numberedUuid(7);
  await hypervisor.define(before.replaceAll(uuid, other).replace("<title>web", "<title>other"));
  await monitor.refresh(other);
  await host.age(imageKey(PATH) ?? "");
  const deleted = deletedOf(host, undefined, async (point) => {
    if (point !== "trash.linked") return;
    await assert.rejects(vms.boot(other, { cloud_init: [] }), {
      message: /belongs to VM .*, which has just got/,
    });
    throw new VirtxError("storage", "full");
  });
  const [{ id } = assert.fail()] = await deleted.list();
  await assert.rejects(deleted.restore(id), { message: /full/ });
  assert.equal((await diskRecords.read(imageKey(PATH) ?? ""))?.value, undefined);
});

Deno.test("a restore that was cut off before the VM was defined leaves its path free", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  await vms.delete(await vms.create({ vmdef: WEB, host: "" }), { deletestorage: true });
  const cut = Promise.withResolvers<void>();
  const killed = deletedOf(host, undefined, async (point) => {
    if (point !== "trash.linked") return;
    cut.resolve();
    await new Promise(() => {});
  });
  const [{ id } = assert.fail()] = await killed.list();
  await Promise.race([killed.restore(id), cut.promise]);
  await deletedOf(host).settle();
  assert.deepEqual(await shared.names(), []);
  await vms.create({ vmdef: WEB, host: "" });
});

Deno.test("a restored clone comes with a warning if its backing file has changed or gone since the deletion", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const [base, image] = [shared.at("/vms/ds/base.qcow2"), shared.at(PATH)];
  await run("qemu-img", "create", "-q", "-f", "qcow2", base, "16M");
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  await run("qemu-img", "create", "-q", "-f", "qcow2", "-b", "../base.qcow2", "-F", "qcow2", image);
  const deleted = deletedOf(host);
  const restore = async (since: () => Promise<void>) => {
    await vms.delete(uuid, { deletestorage: true });
    await since();
    const [{ id } = assert.fail()] = await deleted.list();
    const { vm, warnings } = await deleted.restore(id);
    assert.equal(vm, uuid);
    return warnings.join();
  };
  assert.equal(await restore(() => Promise.resolve()), "");
  const later = new Date(Date.now() + 60_000);
  assert.match(
    await restore(() => Deno.utime(base, later, later)),
    /may be damaged: its backing file ".*" has changed/,
  );
  assert.match(
    await restore(() => Deno.remove(base)),
    /cannot be used: its backing file "\/vms\/ds\/base.qcow2" is gone/,
  );
});

Deno.test("a VM that another host is still said to have comes back, unless that host has it", async () => {
  const peers = new ScriptedPeers();
  await using host = await VmHost.start(undefined, peers);
  const { vms, shared, host: { inventory } } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  await vms.delete(uuid, { deletestorage: true });
  const other = numberedUuid(9);
  peers.addresses.set(other, "192.0.2.9");
  inventory.putHost(hostEntry({ uuid: other }));
  inventory.putVm(vmInfo({ uuid, host: other }));
  const deleted = deletedOf(host);
  const [{ id } = assert.fail()] = await deleted.list();
  peers.there = "running";
  await assert.rejects(deleted.restore(id), { kind: "conflict", message: /has it, running/ });
  assert.deepEqual(await shared.names(), []);
  peers.there = "absent"; // it was deleted there just now
  assert.equal((await deleted.restore(id)).vm, uuid);
  assert.equal((await vms.get(uuid)).def.name, "web");
});

Deno.test("a VM that cannot be defined stays in the trash, with its files", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  await vms.delete(uuid, { deletestorage: true });
  const deleted = deletedOf(host);
  const [{ id = "" } = {}] = await deleted.list();
  const failing = deletedOf(host, (_vm, xml) => vms.forTrash.define(numberedUuid(5), xml));
  await assert.rejects(failing.restore(id), {
    kind: "conflict",
    message: /^Cannot restore .*: Cannot define VM .*: its file in the trash defines/,
  });
  assert.deepEqual(await shared.names(), []);
  assert.equal((await deleted.list()).length, 1);
  assert.equal((await deleted.restore(id)).vm, uuid);
});

Deno.test("the disks of a VM with devices of the host come back, and its definition is kept for who trusts it", async () => {
  await using hosts = await SealedHosts.create();
  await using sealed = await hosts.start(numberedUuid(9));
  await using host = await VmHost.start(undefined, undefined, undefined, sealed.seal);
  const { vms, shared } = host;
  const { hypervisor, monitor } = host.host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const macvtap = "<interface type='direct'><source dev='eth0' mode='bridge'/></interface>";
  await hypervisor.define((await hypervisor.definition(uuid)).replace("</devices>", `${macvtap}</devices>`));
  await monitor.refresh(uuid);
  await vms.delete(uuid, { deletestorage: true });

  const deleted = deletedOf(host);
  const [{ id } = assert.fail()] = await deleted.list();
  const { vm, files, warnings } = await deleted.restore(id);
  const file = `/vms/xml/${monitor.uuid}/${uuid}.xml`;
  assert.deepEqual([vm, files, warnings.length], ["", [PATH], 1]);
  assert.match(
    warnings.join(),
    new RegExp(`^VM "web" is not defined again: .*<interface type="direct">.* virsh define ${file}$`),
  );
  const recorded = await Deno.readTextFile(shared.at(file));
  assert.match(recorded, /<interface type='direct'>/);
  assert.doesNotMatch(recorded, /virtx-signature/, "this host does not vouch for it");
  assert.deepEqual(await shared.names(), ["web/", "web/os.qcow2"]);
  assert.deepEqual(await hypervisor.domains(), []);
  assert.deepEqual(await deleted.list(), []);
});

Deno.test("the disks of a VM whose MAC address another one has by now come back, and it can be registered", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const nets = [{ name: "br0", nettype: NetType.bridge, model: 0, mac: "52:54:00:00:00:01" }] as const;
  const uuid = await vms.create({ vmdef: { ...WEB, nets }, host: "" });
  await vms.delete(uuid, { deletestorage: true });
  await vms.create({ vmdef: { ...WEB, name: "other", osdisk: diskAt("/vms/ds/other.raw"), nets }, host: "" });
  const deleted = deletedOf(host);
  const [{ id } = assert.fail()] = await deleted.list();
  const { vm, files, warnings } = await deleted.restore(id);
  assert.deepEqual([vm, files], ["", [PATH]]);
  assert.match(
    warnings.join(),
    new RegExp(`^VM "web" is not defined again: VM "other" .* MAC address .* virtx vm register ${uuid} can`),
  );
  assert.equal(await vms.register(uuid), "defined");
});

Deno.test("restoring a VM with UEFI says if its variables were not kept", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const { hypervisor, monitor } = host.host;
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  // By libvirt itself, since the host of the test may have no firmware.
  const context = monitor.context(Firmware.uefi);
  await hypervisor.define(buildDomainXml(uuid, { ...WEB, firmware: Firmware.uefi }, context));
  await monitor.refresh(uuid);
  await vms.delete(uuid, { deletestorage: true });
  const deleted = deletedOf(host, async (_vm, xml) => void await hypervisor.define(xml));
  const [{ id = "" } = {}] = await deleted.list();
  assert.match((await deleted.restore(id)).warnings.join(), /the trash does not have its UEFI variables/);
});

Deno.test("all is emptied but what cannot be without force, which is told", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  for (const n of [1, 2]) {
    const uuid = await vms.create({ vmdef: WEB, host: "" }, numberedUuid(n));
    await vms.delete(uuid, { deletestorage: true });
  }
  const deleted = deletedOf(host);
  const [{ id: bad = "" } = {}, { id: good = "" } = {}] = await deleted.list();
  await Deno.writeTextFile(shared.at(`/vms/ds/.virtxd/trash/${bad}/info.json`), "{");
  const { emptied, left } = await deleted.emptyAll();
  assert.deepEqual([emptied, left.map(({ id }) => id)], [[good], [bad]]);
  assert.match(left[0]?.reason ?? "", /use --force/);
  await deleted.empty(bad, { force: true });
  assert.deepEqual(await deleted.list(), []);
});

Deno.test("a VM that is restored before its deletion has ended stays", async () => {
  let armed = true;
  await using host = await VmHost.start((point) => {
    if (!armed || point !== "delete.released") return;
    armed = false;
    throw new VirtxError("unavailable", "injected");
  });
  const { vms, shared } = host;
  const vm = await vms.create({ vmdef: WEB, host: "" });
  await assert.rejects(vms.delete(vm, { deletestorage: true }), UnsettledChange);
  const deleted = deletedOf(host);
  const [{ id } = assert.fail()] = await deleted.list();
  assert.deepEqual((await deleted.restore(id)).files, [PATH]);
  await vms.recover();
  assert.equal((await vms.get(vm)).def.name, "web");
  assert.deepEqual(await shared.names(), ["web/", "web/os.qcow2"]);
  assert.deepEqual(await host.journal.list(), []);
});

Deno.test("the passwords of a deleted VM stay on its host alone, for as long as the trash has the rest", async (t) => {
  const PASSWORD = "s3cret-vnc";
  for (const end of ["restored", "restored elsewhere", "emptied", "expired", "gone at once"] as const) {
    await t.step(end, async () => {
      await using host = await VmHost.start();
      const { vms, shared, trashSecrets } = host;
      const { hypervisor, monitor } = host.host;
      const uuid = await vms.create({ vmdef: WEB, host: "" });
      const screen = `<graphics type='vnc' port='-1' passwd='${PASSWORD}'/>`;
      const xml = (await hypervisor.definition(uuid)).replace(/<graphics (?:[^>]*\/>|.*?<.graphics>)/s, "");
      await hypervisor.define(xml.replace("</devices>", `${screen}</devices>`));
      await monitor.refresh(uuid);
      const secret = await hypervisor.definitionWithSecrets(uuid);
      assert.match(secret, new RegExp(PASSWORD));

      const { trash } = await vms.delete(uuid, { deletestorage: true, now: end === "gone at once" });
      const found = await new Deno.Command("grep", { args: ["-r", PASSWORD, shared.root] }).output();
      assert.equal(new TextDecoder().decode(found.stdout), "");
      const id = trash?.id ?? "";
      if (end === "gone at once") {
        assert.deepEqual(await Array.fromAsync(Deno.readDir(trashSecrets.directory)), []);
        return;
      }
      assert.equal((await trashSecrets.read(id))?.newXml, secret);
      const deleted = deletedOf(host);
      if (end === "restored elsewhere") await trashSecrets.remove(id);
      if (end === "emptied") await deleted.empty(id, {});
      if (end === "expired") {
        await deleted.tidy();
        assert.equal((await trashSecrets.read(id))?.newXml, secret);
        await shared.storage().trash.empty(id); // by another host
        await Deno.utime(`${trashSecrets.directory}/${id}.json`, 0, 0);
        await deleted.tidy();
      }
      if (end.startsWith("restored")) {
        const { warnings } = await deleted.restore(id);
        const isHere = end === "restored";
        assert.equal(await hypervisor.definitionWithSecrets(uuid) === secret, isHere);
        assert.equal(warnings.length, isHere ? 0 : 1);
      }
      assert.equal(await trashSecrets.read(id), undefined);
      assert.deepEqual(await host.journal.list(), []);
    });
  }
});

Deno.test("libvirt keeps a TPM's state while the deletion can be undone, and another host warns if the entry lacks it", async () => {
  await using host = await VmHost.start();
  const { vms, host: { hypervisor, monitor } } = host;
  const { tpm, keepTpm, managedSave } = UndefineFlag;
  let flags = 0;
  hypervisor.undefine = (vm, options = {}) => {
    flags = undefineFlags("QEMU", options) & (tpm | keepTpm | managedSave);
    return Hypervisor.prototype.undefine.call(hypervisor, vm, options);
  };
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const device = "<tpm model='tpm-tis'><backend type='emulator' version='2.0'/></tpm>";
  const xml = (await hypervisor.definition(uuid)).replace("</devices>", `${device}</devices>`);
  await hypervisor.define(xml, xml);
  await monitor.refresh(uuid);
  const warningsAt = async (restorer: string, hasCopy = true) => {
    if (!hasCopy) host.storage.states.save = () => Promise.reject(new VirtxError("unavailable", "no key"));
    await vms.delete(uuid, { deletestorage: true });
    assert.equal(flags, keepTpm | managedSave);
    const deleted = deletedOf(host, undefined, undefined, restorer);
    return (await deleted.restore((await deleted.list())[0]?.id ?? "")).warnings;
  };
  assert.deepEqual(await warningsAt(monitor.uuid), []);
  assert.deepEqual(await warningsAt(numberedUuid(9)), []);
  assert.match(
    (await warningsAt(numberedUuid(9), false)).join(),
    /^the state of its TPM stays on the host that had/,
  );
  await vms.delete(uuid, { deletestorage: true, now: true });
  assert.equal(flags, tpm | managedSave);
});

Deno.test("if the trash cannot take a disk, a deletion or an update is refused before anything changes", async (t) => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const [pool, disk] = [shared.at("/vms/ds/web"), shared.at(PATH)], trash = `${pool}/.virtxd/trash`;
  await Deno.mkdir(pool);
  await using _pool = await Mounted.bind(pool, pool);
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const vmdef = { ...(await vms.get(uuid)).def, osdisk: diskAt("/vms/ds/other.qcow2") };
  const before = await host.state();
  const isRefused = async (message: RegExp) => {
    await assert.rejects(vms.delete(uuid, { deletestorage: true }), { kind: "conflict", message });
    await assert.rejects(vms.update(uuid, { vmdef, deletestorage: true }), { kind: "conflict", message });
    assert.deepEqual(await host.state(), before);
  };
  await Deno.mkdir(trash, { recursive: true });
  await t.step("the disk is a mount point", async () => {
    await using _mount = await Mounted.bind(disk, disk);
    await isRefused(/the trash cannot take .* it is a mount point/);
    await assert.rejects(vms.check.delete(uuid, { deletestorage: true }), /it is a mount point/);
  });
  await t.step("the trash is another mount", async () => {
    await using _mount = await Mounted.bind(trash, trash);
    await isRefused(/is on another mount/);
  });
  await t.step("the pool is read-only", async () => {
    await using _mount = await Mounted.bind(pool, pool);
    await run("mount", "-o", "remount,bind,ro", pool);
    await isRefused(/Read-only file system/);
  });
  await t.step("the trash is a file, and a permanent deletion still works", async () => {
    await Deno.remove(trash);
    await Deno.writeTextFile(trash, "");
    await isRefused(/is not a directory/);
    assert.deepEqual(await vms.delete(uuid, { deletestorage: true, now: true }), {});
    assert.deepEqual(await shared.names(), ["web/"]);
  });
});

Deno.test("a disk that outlives its VM keeps the TPM state that may unlock it", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor } } = host;
  await Deno.writeFile(shared.at("/vms/ds/own.raw"), new Uint8Array(1 << 20));
  const osdisk = diskAt("/vms/ds/own.raw", {
    man: DiskManagement.unmanaged,
    prov: DiskProvisioning.none,
    size: 0,
  });
  const uuid = await vms.create({ vmdef: { ...WEB, osdisk }, host: "" });
  const kept: unknown[] = [];
  hypervisor.undefine = (vm, options) => {
    kept.push(options?.keepTpm, options?.keepVariables);
    return Hypervisor.prototype.undefine.call(hypervisor, vm, options);
  };
  await vms.delete(uuid, { deletestorage: true });
  assert.deepEqual(kept, [true, true]);
});

Deno.test("TPM state goes when the trash is emptied, unless the VM or its disks remain", async () => {
  await using local = await TempDir.create();
  await using host = await VmHost.start(undefined, undefined, undefined, undefined, {
    storage: { tpmRoot: local.path },
  });
  const { vms, storage: { tpm: states } } = host, deleted = deletedOf(host);
  for (const isRestored of [false, true]) {
    const vm = await vms.create({ vmdef: { ...WEB, disks: [], tpm: true }, host: "" }),
      tpm = { vm, version: "2.0" } as const;
    await states.install(tpm, Uint8Array.of(1));
    await states.publish(tpm);
    await vms.delete(vm, { deletestorage: true });
    await deleted.tidy();
    assert.ok(await states.isMirroredBy(states.host, tpm));
    if (isRestored) {
      await deleted.restore((await deleted.list())[0]?.id ?? "");
      await vms.delete(vm, { deletestorage: false });
    }
    await deleted.emptyAll();
    assert.deepEqual(await states.read(tpm), isRestored ? Uint8Array.of(1) : undefined);
  }
});
