// SPDX-License-Identifier: GPL-2.0-or-later
/** What needs no device-mapper. platforms/kernel_hosts_test.ts has the rest, with the real LVM. */
import assert from "node:assert/strict";
import * as z from "zod";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { DiskProvisioning } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { deviceKey } from "../../../../lib/model/storage/lease_key.ts";
import { Generations } from "../../../../lib/registry/generations.ts";
import { diskRecords, poolOwner } from "../../../../lib/registry/ownership.ts";
import { fakeDevices } from "../../../support/fake_devices.ts";
import { diskAt, SharedStorage } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { NO_VOLUME_POOLS } from "../../../../lib/storage/drivers/lvm/volume_pool_records.ts";

const PATH = "/dev/virtxd.san/web.disk0";
const LUN = "6".repeat(32);

async function defineWithVolume({ host: { hypervisor, monitor } }: VmHost): Promise<string> {
  const vm = numberedUuid(7);
  const def = { ...SMALL_VMDEF, osdisk: diskAt(PATH, { prov: DiskProvisioning.thick }) };
  await hypervisor.define(buildDomainXml(vm, def, monitor.context(def.firmware)));
  await monitor.refresh(vm);
  return vm;
}

Deno.test("an earlier version never replaces the record of a LUN that is a pool", async () => {
  await using shared = await SharedStorage.create();
  const { tree } = shared;
  const key = deviceKey("600a01");
  const value = { path: "/dev/sdb", vm: poolOwner("san"), host: numberedUuid(1) };
  await diskRecords({ tree }).replace(key, 0, value);
  const schema = z.object({ path: z.string(), vm: z.uuid(), host: z.uuid() });
  const earlier = new Generations({ tree, directory: ".virtxd/disks", schema, called: "a disk" });
  await assert.rejects(earlier.update(key, () => Promise.resolve({ value: undefined })), {
    kind: "conflict",
  });
  await earlier.sweep();
  assert.deepEqual((await diskRecords({ tree }).read(key))?.value, value);
});

Deno.test("no VM gets an active volume by its name in /dev/mapper, whatever is allowed", async () => {
  await using shared = await SharedStorage.create();
  const { libc } = shared;
  fakeDevices(libc);
  const storage = shared.storage({ blockDevices: ["/dev/*", "/dev/*/*"] });
  assert.ok(storage.paths.allowsDevice("/dev/dm-0"));
  const { findKernelFile } = libc;
  const name = `/sys/dev/block/${libc.blockDeviceNumber("/dev/dm-0")}/dm/name`;
  libc.findKernelFile = (path) => path === name ? "virtxd.san-web.disk0\n" : findKernelFile(path);
  assert.ok(!storage.paths.allowsDevice("/dev/dm-0"));
  await assert.rejects(storage.disks.inspect(diskAt("/dev/dm-0")), {
    kind: "denied",
    message: /volume of a pool/,
  });
});

Deno.test("a host without leases starts no guest with a volume", async () => {
  await using host = await VmHost.start();
  const vm = await defineWithVolume(host);
  await assert.rejects(host.vms.boot(vm, { cloud_init: [] }), { code: "leases_unavailable" });
});

Deno.test("a host does not log out of a LUN on which one of its VMs has a volume", async () => {
  const volumePools = {
    ...NO_VOLUME_POOLS,
    find: (name: string) => Promise.resolve({ name, lun: LUN, ready: true }),
  };
  await using host = await VmHost.start(undefined, undefined, undefined, undefined, {
    storage: { volumePools },
  });
  const { libc } = host.shared;
  fakeDevices(libc);
  libc.blockDeviceName = (path) => path === "/dev/sdb" ? `naa.${LUN}` : undefined;
  await defineWithVolume(host);
  const users = await host.vms.deviceUsers(["/dev/sda", "/dev/sdb"]);
  assert.deepEqual([...users.keys()], ["/dev/sdb"]);
});

Deno.test("the first list after a start has the pools, also if the storage does not answer by then", async () => {
  let all = () => Promise.resolve([{ name: "san", lun: LUN, ready: true }]);
  const storage = { volumePools: { ...NO_VOLUME_POOLS, all: () => all() } };
  await using host = await VmHost.start(undefined, undefined, undefined, undefined, { storage });
  await host.vms.recover();
  all = () => Promise.reject(new VirtxError("storage_unavailable", "it hangs"));
  assert.deepEqual((await host.vms.volumePools.list()).map(({ name }) => name), ["san"]);
});

Deno.test("a LUN with a multipath device is not found by a link that leads to a single path", async () => {
  await using shared = await SharedStorage.create();
  const { libc } = shared;
  const [single, mapped] = [`/dev/disk/by-id/wwn-0x${LUN}`, `/dev/disk/by-id/dm-uuid-mpath-3${LUN}`];
  const names = new Map([[single, `naa.${LUN}`], [mapped, `mpath-3${LUN}`], ["/dev/dm-2", `mpath-3${LUN}`]]);
  fakeDevices(libc);
  libc.blockDeviceName = (path) => names.get(path);
  libc.blockDeviceBytes = () => 1 << 20;
  const storage = shared.storage();
  assert.equal(storage.paths.lunAt("/dev/dm-2")?.path, mapped);
  names.set(single, `mpath-3${LUN}`);
  assert.equal(storage.paths.lunAt("/dev/dm-2")?.path, single);
});
