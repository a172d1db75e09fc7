// SPDX-License-Identifier: GPL-2.0-or-later
/** Overlays that this host cannot read. */
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { layersOver } from "../../../../lib/domain_xml/checks/disk_files.ts";
import { DiskProvisioning } from "../../../../lib/model/enums.ts";
import type { Files } from "../../../../lib/posix/files.ts";
import { MOUNTS_FILE } from "../../../../lib/posix/mounts.ts";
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
const BASE = "/vms/ds/tmpl.qcow2";
const TEMPLATE = { ...SMALL_VMDEF, name: "tmpl", osdisk: diskAt(BASE, { size: 8 }) };
const NEEDED = new RegExp(`\\(${CLONE}\\) of host .* the backing file of an image on that host's own disk`);
const UNREADABLE = new RegExp(
  `\\(${CLONE}\\) of host .* the backing file of ".*", which this host cannot read`,
);

function createOverlay(file: string, base: string) {
  return run("qemu-img", "create", "-q", "-f", "qcow2", "-u", "-b", base, "-F", "qcow2", file, "8M");
}

/** A list that grows by the paths of these calls. */
function pathsOfCalls(files: Files, ...calls: (keyof Files)[]): string[] {
  const paths: string[] = [];
  for (const call of calls) {
    const original = files[call] as (...args: unknown[]) => unknown;
    const spy = (path: string | string[], ...more: unknown[]) => {
      paths.push(...[path].flat());
      return original.call(files, path, ...more);
    };
    Object.assign(files, { [call]: spy });
  }
  return paths;
}

/** Gives another host a VM with an overlay, as virsh would. That host publishes at each call of `tell`. */
async function hostWithClone(
  { shared }: Pick<VmHost, "shared">,
  overlay: string,
  base: string,
  isDefinitionKnown = true,
) {
  await createOverlay(shared.at(overlay), base);
  const xml = testDomainXml({ uuid: CLONE, name: "clone" }).replace("/vms/ds/clone.qcow2", overlay);
  const registry = new Registry({ tree: shared.tree, hostUuid: OTHER_HOST });
  await registry.write(CLONE, xml);
  const { tree } = shared;
  const storage = shared.storage({ tree });
  storage.pools.isLocal = (path) => path.startsWith("/vms/ds/local-");
  const bases = new CloneBases({
    hypervisor: { poolDirectory: () => assert.fail("no disk is in a pool of libvirt") },
    monitor: {
      uuid: OTHER_HOST,
      domains: () => [{ uuid: CLONE, xml: isDefinitionKnown ? xml : undefined, ts: 1 }],
      domain: () => true,
    },
    registry,
    records: baseRecords({ tree: shared.tree, log: silentLogger }),
    storage,
    clones: new LinkedClones({ storage, log: silentLogger }),
    diskUsers: { find: () => assert.fail("nobody starts") },
    vmName: (uuid) => uuid,
    log: silentLogger,
  });
  return { registry, files: tree.files, tell: () => bases.tell() };
}

/** The same, published, and with an overlay that this host does not see. */
async function cloneElsewhere(host: VmHost, overlay: string, base: string, isDefinitionKnown = true) {
  const { registry, tell } = await hostWithClone(host, overlay, base, isDefinitionKnown);
  await tell();
  await Deno.remove(host.shared.at(overlay));
  return registry;
}

Deno.test("the backing file of an overlay on another host's own disk is neither deleted nor written to", async (t) => {
  const cases = {
    "outside the pools": ({ shared }: VmHost) => [shared.dir.at("clone.qcow2"), BASE],
    "with any name, by another path": ({ shared }: VmHost) => [shared.dir.at("clone.img"), shared.at(BASE)],
    "in a local pool": () => ["/vms/ds/local-clone.qcow2", BASE],
  };
  for (const [name, pathsOn] of Object.entries(cases)) {
    await t.step(name, async () => {
      await using host = await VmHost.start();
      const { vms, shared } = host;
      const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
      const [overlay = "", base = ""] = pathsOn(host);
      await cloneElsewhere(host, overlay, base);

      const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
      assert.deepEqual(await shared.names(), ["tmpl.qcow2"]);
      assert.match(warning ?? "", NEEDED);
      const osdisk = diskAt(BASE, { size: 0, prov: DiskProvisioning.none });
      await assert.rejects(vms.create({ vmdef: { ...TEMPLATE, osdisk }, host: "" }), { message: NEEDED });
    });
  }
});

Deno.test("the backing file of an overlay that is missing on this host is kept", async (t) => {
  const overlay = "/vms/ds/clone.qcow2";
  const cases = {
    "in a pool that is not mounted": () => Promise.resolve(),
    "behind a link to another host's own disk": ({ shared }: VmHost) =>
      Deno.symlink(shared.dir.at("own.qcow2"), shared.at(overlay)),
    "where this host has another file behind that link": async ({ shared }: VmHost) => {
      await run("qemu-img", "create", "-q", "-f", "qcow2", shared.dir.at("own.qcow2"), "8M");
      await Deno.symlink(shared.dir.at("own.qcow2"), shared.at(overlay));
    },
    "in the middle of a chain": ({ shared }: VmHost) =>
      createOverlay(shared.at(overlay), "/vms/ds/far/middle.qcow2"),
  };
  for (const [name, prepare] of Object.entries(cases)) {
    await t.step(name, async () => {
      await using host = await VmHost.start();
      const { vms, shared } = host;
      const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
      const there = await cloneElsewhere(host, overlay, BASE);
      await prepare(host);

      await assert.rejects(vms.boot(vm, { cloud_init: [] }), { message: UNREADABLE });
      const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
      assert.ok((await shared.names()).includes("tmpl.qcow2"));
      assert.match(warning ?? "", UNREADABLE);
      await there.remove(CLONE);
      assert.equal((await vms.owners.users([BASE], "", "any")).get(BASE)?.includes(CLONE) ?? false, false);
    });
  }
});

Deno.test("a host keeps the backing file of its own overlay while that one's pool is not mounted", async () => {
  await using host = await VmHost.start();
  const { shared, host: { hypervisor, monitor } } = host;
  const records = baseRecords({ tree: shared.tree, log: silentLogger });
  const published = async () => (await records.list()).flatMap(({ bases }) => bases);
  const vm = await host.vms.create({ vmdef: TEMPLATE, host: "" });
  await Deno.mkdir(shared.at("/vms/ds/fast"));
  await shared.storage().pools.add("/vms/ds/fast");
  await createOverlay(shared.at("/vms/ds/fast/clone.qcow2"), BASE);
  await hypervisor.define(testDomainXml({ uuid: CLONE, name: "clone" }).replace("ds/clone", "ds/fast/clone"));
  await monitor.refresh(CLONE);
  await host.vms.cloneBases.tell();

  await Deno.rename(shared.at("/vms/ds/fast"), shared.dir.at("unmounted"));
  const vms = await host.restart();
  await vms.cloneBases.tell();
  assert.deepEqual(await published(), [BASE]);
  const { warning } = await vms.delete(vm, { deletestorage: true, now: true });
  assert.match(warning ?? "", /VM "clone".* an image in "\/vms\/ds\/fast", which is not mounted/);

  await Deno.rename(shared.dir.at("unmounted"), shared.at("/vms/ds/fast"));
  await vms.cloneBases.tell();
  assert.deepEqual(await published(), [BASE]);
});

Deno.test("a published backing file is free as soon as the overlay's VM is gone", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  const there = await cloneElsewhere(host, shared.dir.at("clone.qcow2"), BASE);
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), { message: NEEDED });
  await there.remove(CLONE);
  await vms.delete(vm, { deletestorage: true, now: true });
  assert.deepEqual(await shared.names(), []);
});

Deno.test("a published backing file is free once its overlay is flattened", async () => {
  await using host = await VmHost.start();
  const vm = await host.vms.create({ vmdef: TEMPLATE, host: "" });
  const overlay = host.shared.dir.at("clone.qcow2");
  const { tell } = await hostWithClone(host, overlay, BASE);
  await tell();
  await Deno.rename(overlay, `${overlay}.unmounted`);
  await tell();
  assert.match((await host.vms.owners.users([BASE], vm, "any")).get(BASE) ?? "", NEEDED);
  await Deno.rename(`${overlay}.unmounted`, overlay);
  await run("qemu-img", "rebase", "-u", "-b", "", overlay);
  await tell();
  assert.equal((await host.vms.owners.users([BASE], vm, "any")).size, 0);
});

Deno.test("the headers of a local overlay's chain are only read again after a write", async (t) => {
  for (const isLinked of [false, true]) {
    await t.step(isLinked ? "or always behind a symbolic link" : "a plain file", async () => {
      await using shared = await SharedStorage.create();
      await run("qemu-img", "create", "-q", "-f", "qcow2", shared.at(BASE), "8M");
      const overlay = shared.dir.at("clone.qcow2");
      const { files, tell } = await hostWithClone({ shared }, overlay, BASE);
      await Deno.utime(overlay, 1, 1); // so that the next write has another time
      if (isLinked) {
        await Deno.rename(overlay, `${overlay}.real`);
        await Deno.symlink(`${overlay}.real`, overlay);
      }
      const records = baseRecords({ tree: shared.tree, log: silentLogger });
      const read = pathsOfCalls(files, "readStart");
      const reads: number[] = [];
      for (let look = 0; look < 4; look++) {
        await tell();
        reads.push(read.splice(0).filter((path) => path.includes(".qcow2")).length);
      }
      assert.deepEqual(reads, [2, 2, 2, isLinked ? 2 : 0]);
      assert.deepEqual((await records.peek(OTHER_HOST))?.local, [{ vm: CLONE, bases: [BASE] }]);

      await run("qemu-img", "rebase", "-u", "-b", "", overlay);
      await tell();
      assert.deepEqual(await records.list(), []);
    });
  }
});

Deno.test("the checks of a local overlay stay away from shared storage outside /vms/ds", async () => {
  await using shared = await SharedStorage.create();
  const far = "/mnt/may-hang/golden.qcow2";
  const { libc } = shared;
  const readKernelFile = libc.readKernelFile.bind(libc);
  const mount = "9999 1 0:9999 / /mnt/may-hang rw - nfs4 nas:/images rw\n";
  libc.readKernelFile = (path) => readKernelFile(path) + (path === MOUNTS_FILE ? mount : "");
  await createOverlay(shared.at(BASE), far);
  const { files, tell } = await hostWithClone({ shared }, shared.dir.at("clone.qcow2"), BASE);
  const asked = pathsOfCalls(files, "realPath", "stamps", "lstat", "identity");
  await tell();
  await tell();
  assert.ok(asked.includes(shared.at(BASE)));
  assert.ok(!asked.includes(far));
});

Deno.test("an outdated record does not hold a file for an unrelated VM in a local pool", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  const there = await cloneElsewhere(host, "/vms/ds/clone.qcow2", BASE);
  await there.remove(CLONE);
  const unrelated = numberedUuid(10);
  await there.write(unrelated, testDomainXml({ uuid: unrelated, name: "local-db" }));
  host.storage.pools.isLocal = (path) => path.startsWith("/vms/ds/local-");
  await vms.delete(vm, { deletestorage: true, now: true });
  assert.deepEqual(await shared.names(), []);
});

Deno.test("what a host of 0.3 publishes counts while it has a VM with a local image", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  const there = await cloneElsewhere(host, shared.dir.at("clone.qcow2"), BASE);
  await baseRecords({ tree: shared.tree, log: silentLogger }).write({ host: OTHER_HOST, bases: [BASE] });
  assert.match((await vms.owners.users([BASE], vm, "any")).get(BASE) ?? "", NEEDED);
  await run("qemu-img", "create", "-q", "-f", "qcow2", shared.at("/vms/ds/clone.qcow2"), "8M");
  await there.write(CLONE, testDomainXml({ uuid: CLONE, name: "clone" }));
  assert.equal((await vms.owners.users([BASE], vm, "any")).size, 0);
});

Deno.test("an upgraded host keeps its record of 0.3 in force until it has read all of its VMs", async () => {
  await using host = await VmHost.start();
  const { vms, shared } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  await baseRecords({ tree: shared.tree, log: silentLogger }).write({ host: OTHER_HOST, bases: [BASE] });
  await cloneElsewhere(host, shared.dir.at("clone.qcow2"), BASE, false);
  assert.match((await vms.owners.users([BASE], vm, "any")).get(BASE) ?? "", NEEDED);
});

Deno.test("a revert keeps the snapshot layer that another VM's overlay builds on, and snapshots go on", async () => {
  await using host = await VmHost.start();
  const { vms, shared, host: { hypervisor } } = host;
  const vm = await vms.create({ vmdef: TEMPLATE, host: "" });
  const snapshots = await vms.disks.snapshots();
  await snapshots.take(vm, { name: "a", description: "", memory: false, exclude: [] });
  const [layer = assert.fail()] = layersOver(await hypervisor.definition(vm), BASE);
  const there = await cloneElsewhere(host, shared.dir.at("clone.qcow2"), layer);
  const hasLayer = async () => (await shared.names()).includes(layer.replace("/vms/ds/", ""));

  await snapshots.revert(vm, "a");
  assert.ok(await hasLayer());
  const before = layersOver(await hypervisor.definition(vm), BASE);
  await snapshots.take(vm, { name: "b", description: "", memory: false, exclude: [] });
  const [unneeded = assert.fail()] = layersOver(await hypervisor.definition(vm), BASE).filter((file) =>
    !before.includes(file)
  );
  await snapshots.revert(vm, "a");
  assert.ok(await hasLayer());
  assert.ok(!(await shared.names()).includes(unneeded.replace("/vms/ds/", "")));
  await assert.rejects(snapshots.tidy(vm), { message: /is kept for VM .*; delete that VM, or flatten/ });
  await there.remove(CLONE);
  await snapshots.revert(vm, "a");
  assert.ok(!await hasLayer());
});
