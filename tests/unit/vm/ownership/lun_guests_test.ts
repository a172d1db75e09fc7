// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { DiskProvisioning } from "../../../../lib/model/enums.ts";
import { lunId } from "../../../../lib/model/storage/pool.ts";
import { PosixError } from "../../../../lib/posix/errno.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { SignsOfLife } from "../../../../lib/registry/signs_of_life.ts";
import { diskAt, SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const LUN = "/dev/mapper/data";
const FILE = "/vms/ds/web.raw";
const OTHER_HOST = numberedUuid(2);

/** A host with a LUN, and the signs that hosts give on its storage. */
async function prepare() {
  const host = await VmHost.start();
  const { libc, tree, root } = host.shared;
  libc.blockDeviceName = () => "naa.600140500000000000000000000000a1";
  libc.blockDeviceBytes = () => 8 << 20;
  libc.blockDeviceNumber = (path) => {
    if (path === LUN) return "253:9999";
    throw new PosixError("ENOENT", `"${path}" does not exist`);
  };
  const signs = new SignsOfLife(tree);
  const age = async (of: string, seconds: number) => {
    const then = new Date(Date.now() - seconds * 1_000);
    await Deno.utime(`${root}/.virtxd/alive/${of}`, then, then);
  };
  return { host, signs, age };
}

/** The definition of a VM with one disk. */
function definition({ host: { monitor } }: VmHost, vm: string, path: string): string {
  const def = { ...SMALL_VMDEF, name: "web", osdisk: diskAt(path, { prov: DiskProvisioning.none }) };
  return buildDomainXml(vm, def, monitor.context(def.firmware));
}

Deno.test("no host takes over a VM with a LUN from one that nobody reaches, but that uses the storage", async () => {
  const { host, signs, age } = await prepare();
  await using _host = host;
  const theirs = new Registry({ tree: host.shared.tree, hostUuid: OTHER_HOST });
  const [withLun, withFile, early] = [numberedUuid(5), numberedUuid(6), numberedUuid(7)];
  await host.vms.luns.assign(lunId("600140500000000000000000000000a1"), host.host.monitor.uuid);
  await theirs.write(early, definition(host, early, LUN));
  await host.vms.register(early); // a host that never gave a sign has an earlier version
  await host.vms.delete(early, { deletestorage: false });

  await signs.give(OTHER_HOST);
  await age(OTHER_HOST, 20);
  await theirs.write(withLun, definition(host, withLun, LUN));
  await theirs.write(withFile, definition(host, withFile, FILE));
  await host.vms.register(withFile); // QEMU locks its disk
  await assert.rejects(host.vms.register(withLun), {
    kind: "conflict",
    message: /may run on host .*, which is unreachable, but used the storage 2\d s ago.* in 2\d s$/,
  });
  assert.equal(host.host.monitor.domain(withLun), undefined);
  await age(OTHER_HOST, 46);
  await host.vms.register(withLun);
});

Deno.test("a host shows that it lives from the start of a guest with a LUN on, and while the guest runs", async () => {
  const { host, signs, age } = await prepare();
  await using _host = host;
  const { vms, host: { hypervisor, monitor } } = host;
  const vm = numberedUuid(5);
  await hypervisor.define(definition(host, vm, LUN));
  await monitor.refresh(vm);
  await vms.lunGuests.tell();
  assert.equal(await signs.age(monitor.uuid), undefined);
  await vms.boot(vm, { cloud_init: [] });
  assert.ok((await signs.age(monitor.uuid) ?? Infinity) < 30_000, "the network may fail at once");
  await age(monitor.uuid, 60);
  await vms.lunGuests.tell();
  assert.ok((await signs.age(monitor.uuid) ?? Infinity) < 30_000);
});

Deno.test("a host shows that it lives before a guest with a LUN migrates to it", async () => {
  const { host, signs } = await prepare();
  await using _host = host;
  const { vms, host: { monitor } } = host;
  const check = (path: string, live: boolean) =>
    vms.checkTarget({
      vm: numberedUuid(5),
      live,
      arch: "x86_64",
      domainType: "test",
      machine: "",
      emulator: "",
      qemuVersion: 0,
      uefi: false,
      vcpus: 1,
      memoryMiB: 64,
      hugepages: false,
      cpu: "",
      disks: [{ path, identity: "", sizeMiB: 8 }],
      nets: [],
    });
  await check(FILE, true);
  await check(LUN, false);
  assert.equal(await signs.age(monitor.uuid), undefined);
  await check(LUN, true);
  assert.ok((await signs.age(monitor.uuid) ?? Infinity) < 30_000);
});

Deno.test("a host's sign is there all the time while it gives new ones", async () => {
  await using shared = await SharedStorage.create();
  const signs = new SignsOfLife(shared.tree);
  await signs.give(OTHER_HOST);
  let isGiving = true;
  const giving = async () => {
    for (let count = 0; count < 50; count++) await signs.give(OTHER_HOST);
    isGiving = false;
  };
  const given = giving();
  let missing = 0;
  while (isGiving) if (await signs.age(OTHER_HOST) === undefined) missing++;
  await given;
  assert.equal(missing, 0);
});
