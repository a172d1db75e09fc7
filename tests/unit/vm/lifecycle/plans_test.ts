// SPDX-License-Identifier: GPL-2.0-or-later
/** A dry run of a create, update, delete or start refuses and warns exactly as the real run does. */
import assert from "node:assert/strict";
import type { MessageLike } from "../../../../lib/model/message.ts";
import { Firmware, NetModel, NetType } from "../../../../lib/model/enums.ts";
import type { DefinitionVerdict, Vmdef } from "../../../../lib/model/vm.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { ScriptedPeers } from "../../../support/scripted_peers.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const OTHER_HOST = numberedUuid(2);
const DATA = diskAt("/vms/ds/data.raw", { size: 4 });
const WEB = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/web.raw", { size: 4 }), disks: [DATA] };
const NIC = { name: "nobridge0", nettype: NetType.bridge, model: NetModel.virtio, mac: "" };
const BOOT = { cloud_init: [] };

/** A dry run and its real run. Both return their warnings, or throw. */
type Runs = [() => Promise<string[]>, () => Promise<string[]>];

function runsOf({ vms }: VmHost) {
  const parts = (...texts: (MessageLike | undefined)[]) =>
    [...new Set(texts.flatMap((text) => text?.toString().split("; ") ?? []))].sort();
  const ofVerdict = ({ obstacles, warnings }: DefinitionVerdict) => {
    if (obstacles.length > 0) throw new Error(obstacles[0]?.message);
    return parts(...warnings.map(({ message }) => message));
  };
  const real = async (run: (control: OperationHandle) => Promise<unknown>) => {
    const control = new OperationHandle();
    const outcome = await run(control);
    return parts(control.warning, Object(outcome).warning);
  };
  return {
    create: (vmdef: Vmdef): Runs => [
      async () => ofVerdict(await vms.checkCreate({ vmdef, host: "" })),
      () => real((control) => vms.create({ vmdef, host: "" }, crypto.randomUUID(), control)),
    ],
    update: (vm: string, vmdef: Vmdef, deletestorage = false): Runs => [
      async () => ofVerdict(await vms.checkUpdate(vm, { vmdef, deletestorage })),
      () => real((control) => vms.update(vm, { vmdef, deletestorage }, control)),
    ],
    delete: (vm: string, deletestorage = true): Runs => [
      async () => parts((await vms.check.delete(vm, { deletestorage }))?.toString()),
      () => real((control) => vms.delete(vm, { deletestorage }, undefined, control)),
    ],
    start: (vm: string): Runs => [
      async () => parts(await vms.check.boot(vm, BOOT)),
      () => real((control) => vms.boot(vm, BOOT, control)),
    ],
  };
}

async function bothRefuse(runs: Runs, reason: RegExp) {
  for (const run of runs) await assert.rejects(run(), reason);
}

async function bothWarn([dry, real]: Runs, warning: RegExp) {
  const predicted = await dry();
  assert.match(predicted.join("; "), warning);
  assert.deepEqual(await real(), predicted);
}

/** Makes libvirt's test driver pass for QEMU on a host with these limits. */
function asQemu({ host: { hypervisor, monitor } }: VmHost, limits = {}) {
  Object.defineProperty(hypervisor, "driver", { value: "QEMU", configurable: true });
  monitor.startLimits = () => ({ mappingMiB: 16_384, hugepagesMiB: 0, hasHooks: false, ...limits });
}

Deno.test("a VM that another host has taken over is neither updated, deleted nor started", async () => {
  const peers = new ScriptedPeers();
  peers.addresses.set(OTHER_HOST, "192.0.2.2");
  await using host = await VmHost.start(undefined, peers);
  const vm = await host.vms.create({ vmdef: WEB, host: "" });
  const { generation } = await host.vmRecords.read(vm) ?? assert.fail();
  await host.vmRecords.replace(vm, generation, { vm, host: OTHER_HOST });
  const then = new Date(Date.now() - 3_600_000);
  await Deno.utime(`${host.shared.root}/.virtxd/vms/${vm}/${generation + 1}.json`, then, then);
  peers.there = "off";
  const runs = runsOf(host);
  for (const pair of [runs.update(vm, { ...WEB, name: "after" }), runs.delete(vm), runs.start(vm)]) {
    await bothRefuse(pair, new RegExp(OTHER_HOST));
  }
});

Deno.test("the disks of a VM that a dead host has defined too are not deleted", async () => {
  await using host = await VmHost.start(undefined, new ScriptedPeers());
  const vm = await host.vms.create({ vmdef: WEB, host: "" });
  const theirs = new Registry({ tree: host.shared.tree, hostUuid: OTHER_HOST });
  await theirs.write(vm, await host.registry.read(vm) ?? assert.fail());
  const runs = runsOf(host);
  await bothRefuse(runs.update(vm, { ...WEB, disks: [] }, true), /has its definition, too/);
  await bothRefuse(runs.delete(vm), /has its definition, too/);
  await bothWarn(runs.update(vm, { ...WEB, disks: [] }), /^$/);
});

Deno.test("a VM only loses an LVM volume with its deletion if that is to be permanent", async () => {
  await using host = await VmHost.start();
  const { vms, storage: { disks, trash }, host: { hypervisor, monitor } } = host;
  const vm = await vms.create({ vmdef: WEB, host: "" });
  // Unit tests have no LVM.
  const volume = "/dev/virtxd.san/web.disk1";
  const xml = await hypervisor.definition(vm);
  const asVolume = (disk: string): string =>
    disk.replace(`file='${DATA.path}'`, `dev='${volume}'`).replace("type='file'", "type='block'");
  await hypervisor.define(
    xml.replace(/<disk .*?<\/disk>/gs, (disk) => disk.includes(DATA.path) ? asVolume(disk) : disk),
  );
  await monitor.refresh(vm);
  const mark = disks.mark.bind(disks);
  disks.mark = (path) =>
    path === volume ? Promise.resolve({ inode: "LVM-1", bytes: 4 << 20, modified: "0" }) : mark(path);
  const destroyed: string[] = [];
  disks.destroy = (path) => Promise.resolve(void destroyed.push(path));

  await bothRefuse(
    runsOf(host).delete(vm),
    /volume ".*web\.disk1" cannot be restored.*permanently \(--now\)/,
  );
  assert.deepEqual([destroyed, await trash.list(), (await vms.get(vm)).def.name], [[], [], "web"]);
  await vms.check.delete(vm, { deletestorage: false });
  await vms.check.delete(vm, { deletestorage: true, pruned: true });
  await vms.delete(vm, { deletestorage: true, now: true });
  assert.deepEqual([destroyed, await trash.list()], [[volume], []]);
});

Deno.test("a create is refused for a taken name, a taken disk and a source that it lacks", async () => {
  await using host = await VmHost.start();
  await host.vms.create({ vmdef: WEB, host: "" });
  const runs = runsOf(host);
  const other = { ...WEB, name: "other", osdisk: diskAt("/vms/ds/other.raw", { size: 4 }), disks: [] };
  await bothRefuse(runs.create({ ...other, name: "web" }), /name/);
  await bothRefuse(runs.create({ ...other, disks: [DATA] }), /data\.raw/);
  await bothRefuse(runs.create({ ...other, osdisk: { ...other.osdisk, source: DATA.path } }), /source|disk/);
});

Deno.test("creates, updates and deletions give the warnings of their dry runs", async () => {
  await using host = await VmHost.start();
  const runs = runsOf(host);
  await bothWarn(runs.create({ ...WEB, user_data: "#cloud-config\n" }), /user-data is stored unencrypted/);
  const [vm = ""] = (await host.host.hypervisor.domains()).map(({ uuid }) => uuid);
  // The test driver takes no seed, so only the dry run of this start can be tried.
  const cloud_init = [{ name: "ci-userdata", value: "#cloud-config\n" }] as const;
  assert.match(String(await host.vms.check.boot(vm, { cloud_init })), /replaces that of the VM's definition/);
  const readOnly = { ...DATA, readonly: true };
  await bothWarn(runs.update(vm, { ...WEB, disks: [readOnly], nets: [NIC] }), /no bridge "nobridge0"/);
  await bothWarn(runs.delete(vm), /data\.raw" is kept: it is read-only/);
});

Deno.test("a start is refused with its reason where libvirt or QEMU would fail", async (t) => {
  await using host = await VmHost.start();
  const runs = runsOf(host);
  const cases = [
    ["memory", { memory: { ...WEB.memory, total: 65_536 } }, /needs 64 GiB of memory, but .* at most 16 GiB/],
    ["hugepages", { memory: { ...WEB.memory, total: 64, hp: true } }, /needs 64 MiB of hugepages/],
    ["bridge", { nets: [NIC] }, /there is no bridge "nobridge0"/],
    ["network", { nets: [{ ...NIC, nettype: NetType.network }] }, /no active network "nobridge0"/],
  ] as const;
  for (const [name, change, reason] of cases) {
    await t.step(name, async () => {
      const vmdef = {
        ...WEB,
        name,
        osdisk: diskAt(`/vms/ds/${name}.raw`, { size: 4 }),
        disks: [],
        ...change,
      };
      asQemu(host);
      assert.ok((await host.vms.checkCreate({ vmdef, host: "" })).fits);
      const { fits, obstacles } = await host.vms.checkCreate({ vmdef, host: "", starts: true });
      assert.equal(fits, false);
      assert.match(obstacles[0]?.message ?? "", reason);
      const vm = await host.vms.create({ vmdef, host: "" });
      await bothRefuse(runs.start(vm), reason);
      await assert.rejects(host.vms.boot(vm, BOOT), { code: "refused" });
      assert.equal(
        (await host.vms.checkUpdate(vm, { vmdef, deletestorage: false, starts: true })).fits,
        false,
      );

      asQemu(host, { hasHooks: true }); // a hook may provide what is missing
      await host.vms.check.boot(vm, BOOT);
    });
  }
});

Deno.test("the dry run of a start with Secure Boot needs a firmware with Microsoft's keys", async () => {
  await using host = await VmHost.start();
  asQemu(host);
  const { readDir, readTextFile } = Deno;
  const features = ["secure-boot"];
  const targets = [{ architecture: host.host.monitor.context(Firmware.uefi).arch, machines: ["*"] }];
  const isFirmware = (path: string | URL): boolean => String(path).includes("/qemu/firmware");
  using _offers = replaced(host.host.hypervisor.offers, "lacks", () => Promise.resolve([]));
  using _names = replaced(Deno, "readDir", async function* (path) {
    yield* isFirmware(path) ? [{ name: "ovmf.json" } as Deno.DirEntry] : readDir(path);
  });
  using _texts = replaced(
    Deno,
    "readTextFile",
    (path, options) =>
      isFirmware(path)
        ? Promise.resolve(JSON.stringify({ "interface-types": ["uefi"], features, targets, mapping: {} }))
        : readTextFile(path, options),
  );
  const vmdef = { ...WEB, firmware: Firmware.uefi, secure_boot: true };
  const obstacles = async (): Promise<string> =>
    (await host.vms.checkCreate({ vmdef, host: "", starts: true })).obstacles.map(({ message }) => message)
      .join();
  assert.match(await obstacles(), /no UEFI firmware with Microsoft's keys/);
  features.push("enrolled-keys");
  assert.equal(await obstacles(), "");
});
