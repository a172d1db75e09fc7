// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { DiskUsers, type HeldDisk } from "../../../../lib/vm/ownership/disk_users.ts";
import { LocalDisks } from "../../../../lib/vm/ownership/local_disks.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";

const [RUNNING, OFF, HUNG] = [numberedUuid(1), numberedUuid(2), numberedUuid(3)];
const HANGS = new VirtxError("timeout", "libvirt did not answer for 5 s");

/** Where udev's links lead. */
const LINKS: Readonly<Record<string, string>> = {
  "/dev/disk/by-id/wwn-0x5000": "/dev/sdb",
  "/dev/vg0/web": "/dev/dm-3",
  "/dev/mapper/vg0-web": "/dev/dm-3",
  "/srv/b.img": "/vms/ds/a.raw",
  "/vms/ds/old/web.raw": "/vms/ds/a.raw",
};

function resolved(path: string): string {
  return LINKS[path] ?? path.replace("/srv/link/", "/vms/ds/");
}

function xml(...paths: readonly string[]): string {
  const disks = paths.map((path) => `<disk type='file' device='disk'><source file='${path}'/></disk>`);
  return `<domain><devices>${disks.join("")}</devices></domain>`;
}

const STORAGE = {
  iscsi: { recall: () => Promise.resolve() },
  paths: {
    sameFiles: (paths: readonly string[], others: Iterable<string>) =>
      Promise.resolve(
        [...others].flatMap((other) =>
          paths.filter((path) => resolved(path) === resolved(other)).map((path) => ({ path, other }))
        ),
      ),
  },
};

/**
 * The disks of VMs in a fake libvirt. Without `inactive`, libvirt withholds the definition. Without `live`,
 * the VM is off.
 */
function localDisks(
  vms: Readonly<Record<string, { inactive?: string; live?: string | Error; arriving?: true }>>,
  { patienceMs = 0 } = {},
) {
  const inventory = new Inventory();
  const asked: string[] = [];
  for (const uuid of Object.keys(vms)) inventory.putVm(vmInfo({ uuid, name: `vm${uuid.at(-1)}` }));
  const source = new LocalDisks({
    patienceMs,
    inventory,
    monitor: {
      domain: (uuid) => ({
        runstate: vms[uuid]?.live === undefined ? Runstate.poweroff : Runstate.running,
        arriving: vms[uuid]?.arriving ?? false,
      }),
    },
    hypervisor: {
      poolDirectory: (name) => {
        if (name === "hung") return Promise.reject(HANGS);
        const directory = { share: "/vms/ds", links: "/srv" }[name];
        return directory ? Promise.resolve(directory) : Promise.reject(new VirtxError("refused", "no pool"));
      },
      domains: () =>
        Promise.resolve(Object.keys(vms).map((uuid) => ({ uuid, name: uuid, persistent: true }))),
      definitions: (uuids, read) =>
        Promise.resolve({
          found: new Map(
            uuids.filter((uuid) => vms[uuid]?.inactive !== undefined).map((
              uuid,
            ) => [uuid, read(vms[uuid]?.inactive ?? "", uuid)]),
          ),
          held: new Set(uuids.filter((uuid) => vms[uuid]?.inactive === undefined)),
        }),
      liveXml: (uuid) => {
        asked.push(uuid);
        const live = vms[uuid]?.live ?? "";
        return typeof live === "string" ? Promise.resolve(live) : Promise.reject(live);
      },
    },
  });
  return { disks: new DiskUsers({ sources: [source], storage: STORAGE }), asked };
}

Deno.test("the disks of running guests count as well as those of current definitions; libvirt is asked for no others", async () => {
  const { disks, asked } = localDisks({
    [RUNNING]: { inactive: xml("/vms/ds/a"), live: xml("/vms/ds/a", "/vms/ds/hot") },
    [OFF]: { inactive: xml("/vms/ds/later", "/vms/ds/base.qcow2") },
  });
  const wanted = ["/vms/ds/hot", "/vms/ds/later", "/vms/ds/base", "/vms/ds/free"];
  assert.deepEqual([...await disks.users(wanted, numberedUuid(9))].toSorted(), [
    ["/vms/ds/hot", `VM "vm1" (${RUNNING})`],
    ["/vms/ds/later", `VM "vm2" (${OFF})`],
  ]);
  assert.deepEqual(asked, [RUNNING]);
  assert.equal((await disks.users(["/vms/ds/hot"], RUNNING)).size, 0);
  assert.equal((await disks.users([], OFF)).size, 0);
  assert.deepEqual(asked, [RUNNING]);
});

Deno.test("a disk is another VM's by whatever name that has it: by a link, in a pool, or not normalised", async () => {
  const volume = (pool: string, name: string) =>
    `<domain><devices><disk type='volume'><source pool='${pool}' volume='${name}'/></disk></devices></domain>`;
  const wanted = ["/vms/ds/a.raw", "/vms/ds/free.raw"];
  const user = async (inactive: string) => [
    ...(await localDisks({ [OFF]: { inactive } }).disks.users(wanted, RUNNING)).keys(),
  ];
  const names = [
    "/srv/link/a.raw",
    "/srv/b.img",
    "/vms/ds/old/web.raw",
    "/vms/ds//a.raw",
    "/vms/ds/x/../a.raw",
  ];
  for (const path of names) {
    assert.deepEqual(await user(xml(path)), ["/vms/ds/a.raw"], path);
  }
  assert.deepEqual(await user(volume("share", "a.raw")), ["/vms/ds/a.raw"]);
  assert.deepEqual(await user(volume("links", "b.img")), ["/vms/ds/a.raw"]);
  for (const pool of ["gone", "hung"]) {
    assert.deepEqual(await user(volume(pool, "a.raw")), ["/vms/ds/a.raw"]);
    assert.deepEqual(await user(volume(pool, "b.raw")), []);
  }
  assert.deepEqual(await user(xml("/srv/other/a.raw")), []);
});

Deno.test("a block device is another VM's by any of its names", async () => {
  const isTaken = async (wanted: string, theirs: string) => {
    const inactive = xml(theirs).replace("source file=", "source dev=");
    return (await localDisks({ [OFF]: { inactive } }).disks.users([wanted], RUNNING)).has(wanted);
  };
  assert.ok(await isTaken("/dev/disk/by-id/wwn-0x5000", "/dev/sdb"));
  assert.ok(await isTaken("/dev/sdb", "/dev/disk/by-id/wwn-0x5000"));
  assert.ok(await isTaken("/dev/vg0/web", "/dev/mapper/vg0-web"));
  assert.ok(!await isTaken("/dev/sdb", "/dev/mapper/vg0-web"));
});

Deno.test("a disk that another VM only reads can be used, too, but not deleted, whatever its path", async () => {
  const inactive = xml("/vms/ds/a.raw", "/srv/link/b.raw").replaceAll("device='disk'", "device='cdrom'");
  const { disks } = localDisks({ [OFF]: { inactive } });
  const paths = ["/vms/ds/a.raw", "/vms/ds/b.raw", "/vms/ds/free.raw"];
  assert.equal((await disks.users(paths, RUNNING)).size, 0);
  const users = await disks.users(paths, RUNNING, "any");
  assert.deepEqual([...users.keys()], ["/vms/ds/a.raw", "/vms/ds/b.raw"]);
});

Deno.test("a guest about which libvirt does not answer may have any disk; one that is gone has none", async () => {
  const { disks } = localDisks({
    [HUNG]: { inactive: xml("/vms/ds/a"), live: HANGS },
    [OFF]: { inactive: xml(), live: new VirtxError("not_found", "no domain") },
  });
  const untold = localDisks({ [HUNG]: { live: HANGS } });
  assert.deepEqual(
    [...await untold.disks.users(["/vms/ds/a"], OFF)],
    [["/vms/ds/a", `VM "vm3" (${HUNG}), or may belong to it: libvirt does not report its definition`]],
  );
  assert.deepEqual(untold.asked, []);
  const arriving = localDisks({ [HUNG]: { live: HANGS, arriving: true } });
  assert.equal((await arriving.disks.users(["/vms/ds/a"], OFF)).size, 0);
  assert.deepEqual(
    [...await disks.users(["/vms/ds/a", "/vms/ds/b"], numberedUuid(9))],
    [
      ["/vms/ds/a", `VM "vm3" (${HUNG})`],
      ["/vms/ds/b", `VM "vm3" (${HUNG}), or may belong to it: libvirt did not answer for 5 s`],
    ],
  );
});

Deno.test("a guest that libvirt is busy with is asked about again, and then has what it has", async () => {
  const guests: Record<string, { inactive?: string }> = { [OFF]: {} };
  const { disks } = localDisks(guests, { patienceMs: 60_000 });
  const told = disks.users(["/vms/ds/a", "/vms/ds/b"], RUNNING);
  setTimeout(() => guests[OFF] = { inactive: xml("/vms/ds/a") }, 0);
  assert.deepEqual([...await told], [["/vms/ds/a", `VM "vm2" (${OFF})`]]);
});

Deno.test("the first of several answers about a disk's user counts", async () => {
  const knows = (user: string, ...paths: string[]) => ({
    held: () => Promise.resolve(paths.map((path): HeldDisk => ({ path, use: "own", user }))),
  });
  const sources = [knows("one", "a"), knows("two", "a", "b")];
  const users = await new DiskUsers({ sources, storage: STORAGE }).users(["a", "b"], OFF);
  assert.deepEqual([...users].toSorted(), [["a", "one"], ["b", "two"]]);
});

Deno.test("a definition that cannot be read has every disk that it names", async () => {
  const { disks } = localDisks({ [OFF]: { inactive: "<domain>/vms/ds/a" } });
  assert.deepEqual([...(await disks.users(["/vms/ds/a", "/vms/ds/b"], RUNNING)).keys()], ["/vms/ds/a"]);
});
