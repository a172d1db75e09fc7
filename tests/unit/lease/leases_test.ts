// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { leaseKey } from "../../../lib/model/storage/lease_key.ts";
import { Leases } from "../../../lib/lease/leases.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { endDiskLeases } from "../../../lib/vm/leases/ended_leases.ts";
import { writeLease, writeLockspace } from "../../support/sanlock_lease.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const DISK = "/vms/ds/web/os.qcow2";
const KEY = leaseKey(DISK) ?? "";
const VM = numberedUuid(1);

Deno.test("the key of a lease is made from the disk's path, or from the LUN's name by id", () => {
  assert.equal(leaseKey("/vms/ds/a.qcow2"), "bca1816de25b206763ad8476733eef04");
  const byId = "/dev/disk/by-id";
  assert.equal(leaseKey(`${byId}/dm-uuid-mpath-36001405`), "36001405");
  assert.equal(leaseKey(`${byId}/scsi-36001405`), "36001405");
  assert.equal(leaseKey(`${byId}/wwn-0x6001405`), "36001405");
  assert.equal(leaseKey(`${byId}/nvme-eui.0025`), "eui.0025");
  assert.equal(leaseKey("/dev/sda"), undefined);
});

Deno.test("a lease that nobody holds is removed with its directory, and a missing lease is no error", async () => {
  await using shared = await SharedStorage.create();
  const leases = new Leases({ tree: shared.tree, hostUuid: numberedUuid(7) });
  await leases.end(KEY, VM);
  const file = await writeLease(shared, DISK);
  const other = await writeLease(shared, "/vms/ds/other.qcow2", 1);
  await leases.requireFree([KEY]);
  await leases.end(KEY, VM);
  await leases.end(KEY, VM);
  await assert.rejects(Deno.lstat(file), Deno.errors.NotFound);
  assert.deepEqual([...Deno.readDirSync(shared.at("/vms/lock"))].map(({ name }) => other.includes(name)), [
    true,
  ]);
});

Deno.test("a lease that is held stays, and its holder is named", async () => {
  await using shared = await SharedStorage.create();
  const leases = new Leases({ tree: shared.tree, hostUuid: numberedUuid(7) });
  const file = await writeLease(shared, DISK, 3);
  const before = await Deno.readFile(file);
  const host = numberedUuid(9);
  for (const [uuid, number] of [[numberedUuid(8), 2], [host, 3]]) {
    await Deno.mkdir(shared.at(`/vms/xml/${uuid}`), { recursive: true });
    await Deno.writeTextFile(shared.at(`/vms/xml/${uuid}/lockid`), `${number}\n`);
  }
  for (const attempt of [() => leases.requireFree([KEY]), () => leases.end(KEY, VM)]) {
    await assert.rejects(attempt(), {
      kind: "conflict",
      message: new RegExp(`host ${host} holds lease ${KEY}; .* remove /vms/lock/`),
    });
  }
  assert.deepEqual(await Deno.readFile(file), before);
});

Deno.test("a lease that a host has not released ends when the host leaves the lockspace, or joins it again", async () => {
  await using shared = await SharedStorage.create();
  const leases = new Leases({ tree: shared.tree, hostUuid: numberedUuid(7) });
  await writeLease(shared, DISK, 3); // since the host joined for the first time
  const isHeld = async (generation: bigint, isMember: boolean) => {
    await writeLockspace(shared, 3, generation, isMember);
    return await leases.requireFree([KEY]).then(() => false, ({ message }) => {
      assert.match(message, /holds lease/);
      return true;
    });
  };
  assert.equal(await isHeld(0n, false), true); // a state from before
  assert.equal(await isHeld(1n, true), true);
  assert.equal(await isHeld(1n, false), false);
  assert.equal(await isHeld(2n, true), false);
  await writeLockspace(shared, 4, 9n, false);
  await assert.rejects(leases.end(KEY, VM), { kind: "conflict" });
});

Deno.test("the lease of another VM stays as long as the disk exists", async () => {
  await using shared = await SharedStorage.create();
  const parts = { storage: shared.storage(), log: silentLogger };
  const [vm, other] = [numberedUuid(1), numberedUuid(2)];
  const file = await writeLease(shared, DISK, undefined, other);
  await Deno.mkdir(shared.at("/vms/ds/web"));
  await Deno.writeTextFile(shared.at(DISK), "");
  await endDiskLeases(parts, vm, [DISK]);
  assert.ok(await Deno.lstat(file));
  await Deno.remove(shared.at(DISK));
  await endDiskLeases(parts, vm, [DISK]);
  await assert.rejects(Deno.lstat(file), Deno.errors.NotFound);
});

Deno.test("files that are not leases of sanlock, and links, are left alone", async () => {
  await using shared = await SharedStorage.create();
  const leases = new Leases({ tree: shared.tree, hostUuid: numberedUuid(7) });
  const file = await writeLease(shared, DISK);
  for (const content of [new Uint8Array(), new Uint8Array(4096)]) {
    await Deno.writeFile(file, content);
    await assert.rejects(leases.end(KEY, VM), { kind: "storage", message: /was not written by sanlock/ });
  }
  await Deno.remove(file);
  await Deno.symlink("/etc/hostname", file);
  await assert.rejects(leases.end(KEY, VM), { kind: "storage", message: /not a regular file/ });
  assert.ok(await Deno.lstat(file));
});
