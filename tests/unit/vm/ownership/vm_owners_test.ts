// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { vmOwnerRecords } from "../../../../lib/registry/ownership.ts";
import { VmOwners } from "../../../../lib/vm/ownership/vm_owners.ts";
import { localTree } from "../../../support/local_tree.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const KEPT = numberedUuid(1);
const MOVED = numberedUuid(2);
const EMPTY = numberedUuid(3);

function domain(name: string): string {
  return `<domain><name>${name}</name></domain>`;
}

function ownersIn(dir: TempDir, scopes = [{ name: "blue*" }]) {
  const records = vmOwnerRecords(localTree(dir.path));
  const inventory = { vm: () => undefined };
  return new VmOwners({
    records,
    inventory,
    hostUuid: numberedUuid(9),
    scopes: () => scopes,
    log: silentLogger,
  });
}

const deletion = (vm: string, name: string) => ({ vm, oldXml: domain(name), newXml: undefined });

Deno.test("VmOwners shows each host the last owner, and a late recovery does not replace it", async () => {
  await using dir = await TempDir.create();
  const here = ownersIn(dir);
  const there = ownersIn(dir);
  const seenThere = async () => (await there.ofAll([MOVED])).get(MOVED)?.name;
  assert.equal(await seenThere(), undefined);
  await here.follow({ vm: MOVED, oldXml: domain("blue"), newXml: domain("red") }, false);
  assert.equal(await seenThere(), "red");
  await here.follow(deletion(MOVED, "green"), false);
  await here.follow(deletion(MOVED, "blue"), true);
  assert.equal(await seenThere(), "green");
});

Deno.test("VmOwners records nothing in a cluster without teams", async () => {
  await using dir = await TempDir.create();
  const owners = ownersIn(dir, []);
  await owners.follow({ vm: KEPT, oldXml: domain("a"), newXml: domain("b") }, false);
  await owners.follow(deletion(KEPT, "b"), false);
  assert.equal(await owners.of(KEPT), undefined);
});

Deno.test("VmOwners forgets a deleted VM that has left nothing and never changed hands", async () => {
  await using dir = await TempDir.create();
  const owners = ownersIn(dir);
  await owners.follow({ vm: MOVED, oldXml: domain("blue"), newXml: domain("red") }, false);
  const all = [KEPT, MOVED, EMPTY];
  for (const vm of all) await owners.follow(deletion(vm, "red"), false);
  const left = async (withData: Set<string> | undefined) => {
    await owners.sweep(() => Promise.resolve(withData));
    return [...await owners.ofAll(all)].filter(([, owner]) => owner).map(([vm]) => vm);
  };
  assert.deepEqual(await left(new Set()), all, "they are new");
  const earlier = new Date(Date.now() - 2 * 86_400_000);
  for (const vm of all) {
    const directory = `${dir.path}/.virtxd/vm-owners/${vm}`;
    for await (const { name } of Deno.readDir(directory)) {
      await Deno.utime(`${directory}/${name}`, earlier, earlier);
    }
  }
  assert.deepEqual(await left(undefined), all, "a pool hangs");
  assert.deepEqual(await left(new Set([KEPT])), [KEPT, MOVED]);
});

Deno.test("VmOwners refuses a VM with a damaged record, and still lists the others", async () => {
  await using dir = await TempDir.create();
  const owners = ownersIn(dir);
  for (const vm of [KEPT, MOVED]) await owners.follow(deletion(vm, "blue"), false);
  await Deno.writeTextFile(`${dir.path}/.virtxd/vm-owners/${MOVED}/1.json`, "{");
  await assert.rejects(owners.of(MOVED), /is not JSON/);
  assert.equal((await owners.ofAll([KEPT, MOVED])).get(KEPT)?.name, "blue");
});
