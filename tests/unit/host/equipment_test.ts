// SPDX-License-Identifier: GPL-2.0-or-later
/** Few machines have devices to give away. So the files of sysfs are in a directory here. */
import assert from "node:assert/strict";
import { dirname } from "node:path/posix";
import { buildDomainXml } from "../../../lib/domain_xml/build.ts";
import { readHardware } from "../../../lib/host/definition.ts";
import { Equipment } from "../../../lib/host/equipment.ts";
import { Firmware } from "../../../lib/model/enums.ts";
import { sourceProblem } from "../../../lib/model/cluster/mapping.ts";
import { diskAt } from "../../support/shared_storage.ts";
import { TUNED_VMDEF } from "../../support/tuned_vmdef.ts";
import { VmHost } from "../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const CARD = "0000:03:00.0", MDEV = "6b1f9bfe-6e3e-4f0e-9f3e-000000000012";
const PCI = `bus/pci/devices/${CARD}`, USB = "bus/usb/devices/1-4.2";

async function equipped() {
  const host = await VmHost.start();
  const { hypervisor, monitor } = host.host, { root, libc } = host.shared;
  const put = async (files: Readonly<Record<string, string>>) => {
    for (const [name, text] of Object.entries(files)) {
      await Deno.mkdir(dirname(`${root}/sys/${name}`), { recursive: true });
      await Deno.writeTextFile(`${root}/sys/${name}`, `${text}\n`);
    }
  };
  await put({ [`${PCI}/vendor`]: "0x10de", [`${PCI}/device`]: "0x1eb8", [`${PCI}/class`]: "0x030200" });
  const open = () =>
    new Equipment({ libc, hypervisor, monitor, mappingsFile: `${root}/mappings`, sysfs: `${root}/sys` });
  const equipment = open();
  const lacks = async (need: string, vm?: string) => (await open().lacks([need], vm))[0]?.message ?? "";
  const mappings = await equipment.mappings();
  return {
    host,
    root,
    put,
    equipment,
    lacks,
    mappings,
    [Symbol.asyncDispose]: () => host[Symbol.asyncDispose](),
  };
}

Deno.test("a host tells whether it has CPUs and pages of 1 GiB, and has nothing that it does not know", async () => {
  await using scene = await equipped();
  const { put, lacks, host: { host: { hypervisor, monitor } } } = scene;
  const pages = "kernel/mm/hugepages/hugepages-1048576kB";
  assert.match(await lacks("pages:1"), /1 free hugepages of 1 GiB, but this host has 0/);
  await put({
    "devices/system/cpu/online": "0-3,6",
    [`${pages}/free_hugepages`]: "3",
    [`${pages}/resv_hugepages`]: "1",
  });
  assert.deepEqual([await lacks("cpus:2-3,6"), await lacks("pages:2")], ["", ""]);
  assert.match(await lacks("cpus:3-4"), /CPUs 3-4, but this host has 0-3,6/);
  assert.match(await lacks("pages:3"), /has 2$/);
  assert.match(await lacks("constructor:1"), /does not know/);
  await hypervisor.define(buildDomainXml(MDEV, TUNED_VMDEF, monitor.context(Firmware.bios)), undefined);
  assert.ok(readHardware(await hypervisor.definition(MDEV)).giantPages);
  await monitor.refresh(MDEV);
  assert.equal(
    monitor.withPresentVms(scene.host.host.inventory.host(monitor.uuid) ?? assert.fail()).resources.hp
      .reservedvms,
    0,
  );
});

Deno.test("a card is for one guest at a time, and only while it is the one that was mapped", async () => {
  await using scene = await equipped();
  const { host: { host: { hypervisor, monitor }, vms }, put, lacks, mappings, equipment } = scene;
  const gpu = { name: "gpu", kind: "pci", source: CARD } as const;
  assert.match(await lacks("mapping:gpu"), /none of that name/);
  await assert.rejects(mappings.set({ ...gpu, source: "0000:04:00.0" }), /does not exist/);
  await assert.rejects(mappings.set(gpu), /no IOMMU group/);
  await put({ [`${PCI}/iommu_group/devices/${CARD}`]: "" });
  await mappings.set(gpu);
  await assert.rejects(mappings.set({ ...gpu, name: "again" }), /the mapping "gpu" has/);

  const vm = await vms.create({
    vmdef: { ...SMALL_VMDEF, osdisk: diskAt("/vms/ds/a.qcow2"), mappings: ["gpu"] },
    host: "",
  });
  await assert.rejects(
    vms.boot(vm, { cloud_init: [] }),
    /it needs the mapping "gpu", but this host has none/,
  );
  assert.equal(await lacks("mapping:gpu"), "", "a VM that is off takes nothing");
  await hypervisor.start(vm, await equipment.mapping(["gpu"], vm));
  await monitor.refresh(vm);
  assert.match(await lacks("mapping:gpu"), /the guest of VM ".*" has its device/);
  assert.equal(await lacks("mapping:gpu", vm), "");

  await put({ [`${PCI}/device`]: "0x2204" });
  assert.match((await mappings.list())[0]?.problem ?? "", /is 10de:2204 now, not 10de:1eb8/);
  await assert.rejects(equipment.mapping(["gpu"], vm), { kind: "conflict" });
  await put({ [`${PCI}/class`]: "0x060400" });
  await assert.rejects(mappings.set(gpu), /is a bridge/);
  await mappings.delete("gpu");
  assert.deepEqual(await mappings.list(), []);
});

Deno.test("a USB device is found by its port, and a mediated one by its card", async () => {
  await using scene = await equipped();
  const { put, mappings, root } = scene;
  await put({
    [`${USB}/idVendor`]: "1050",
    [`${USB}/idProduct`]: "0407",
    [`${USB}/busnum`]: "1",
    [`${USB}/devnum`]: "5",
  });
  await mappings.set({ name: "key", kind: "usb", source: "1-4.2" });
  await put({ [`${USB}/devnum`]: "9", [`${PCI}/${MDEV}/mdev_type/device_api`]: "vfio-pci" });
  assert.deepEqual(await mappings.resolve("key", ""), { kind: "usb", bus: 1, device: 9 });
  await Deno.mkdir(`${root}/sys/bus/mdev/devices`, { recursive: true });
  await Deno.symlink(`${root}/sys/${PCI}/${MDEV}`, `${root}/sys/bus/mdev/devices/${MDEV}`);
  await mappings.set({ name: "slice", kind: "mdev", source: MDEV });
  assert.deepEqual((await mappings.list()).map(({ identity }) => identity), ["1050:0407", "10de:1eb8"]);
});

Deno.test("no source leads to the host's own files, not even in the file of the mappings", async () => {
  for (const source of ["/etc", "/srv", "/srv/../etc", "/vms/ds/a"]) {
    assert.ok(sourceProblem({ kind: "directory", source }));
  }
  for (const kind of ["pci", "usb", "mdev"] as const) assert.ok(sourceProblem({ kind, source: "../1-1" }));
  await using scene = await equipped();
  const forged = [{
    name: "etc",
    kind: "directory",
    source: "/etc",
    identity: `inode ${Deno.statSync("/etc").ino}`,
  }];
  await Deno.writeTextFile(`${scene.root}/mappings`, JSON.stringify(forged), { mode: 0o600 });
  assert.match(await scene.lacks("mapping:etc"), /is damaged/);
});
