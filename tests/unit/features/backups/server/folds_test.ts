// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { usedMiB } from "../../../../../lib/model/storage/backup.ts";
import { leftoversOf } from "../../../../../lib/storage/backups/folding.ts";
import { chainSite, DISK, POOL } from "./chain_site.ts";
import { track } from "./job_site.ts";

for (const isUploaded of [false, true]) {
  Deno.test(`retention folds a mixed chain that is ${isUploaded ? "uploaded" : "local"}`, async () => {
    await using site = await chainSite(Number(isUploaded) + 1);
    const { vm, store, backups } = site;
    const first = await site.add(1, isUploaded);
    const kept = [first];
    for (let run = 1; run <= 8; run++) {
      const name = await site.add(0.3, run % 3 > 0);
      if (isUploaded) await store.writeState({ vm, pool: POOL, name }, "offsite.1", new Uint8Array());
      kept.push(name);
      await backups.folds.expire(vm, POOL, kept.splice(0, kept.length - 2));
      assert.ok(await backups.folds.foldDue(vm, POOL, track));
      if (run % 4 === 0) await site.requireRestorable(kept);
      const listed = await backups.list(vm);
      assert.deepEqual(listed.map(({ disks }) => disks[0]?.parent), ["", kept[0]]);
      const stored = await store.listWithExpired(vm, POOL);
      assert.equal(
        usedMiB(listed),
        stored.reduce((sum, one) => sum + (one.manifest.disks[0]?.physical ?? 0), 0),
      );
      assert.ok(stored.length <= 5);
    }
    assert.ok(!site.directories().includes(first));
  });
}

Deno.test("every step of a fold leaves the kept backups restorable, and the next fold finishes it", async () => {
  await using site = await chainSite(3);
  const { vm, store, backups: { folds }, hooks } = site;
  const kept = [await site.add(1), await site.add(1)];
  for (const point of ["merged", "named", "recorded", "replaced", "settled", "unlisted"]) {
    kept.push(await site.add(1));
    await folds.expire(vm, POOL, kept.splice(0, 1));
    const stale = await store.list(vm);
    hooks.onFault = (reached) => {
      if (reached === `fold.${point}`) throw new VirtxError("storage", point);
    };
    await assert.rejects(folds.foldDue(vm, POOL, track), { message: point });
    hooks.onFault = undefined;
    // Another host may have read the manifests before the fold.
    for (const backup of stale) await site.requireContent(backup);
    assert.deepEqual((await store.verify(stale, 1, {})).flatMap(({ damaged }) => damaged), []);
    await site.requireRestorable(kept);
    assert.ok(await folds.foldDue(vm, POOL, track));
    assert.deepEqual(site.directories(), kept);
    assert.deepEqual((await store.list(vm)).flatMap(leftoversOf), []);
  }
  await site.requireRestorable(kept);
});

Deno.test("a fold waits for readers, and gives damage no new checksum", async () => {
  await using site = await chainSite(4);
  const { vm, store, backups, hooks } = site;
  const base = await site.add(1);
  const middle = await site.add(0.2);
  const top = await site.add(0.2);
  const hold = (): Promise<AsyncDisposable> => store.hold({ vm, pool: POOL, name: top });
  {
    await using held = new AsyncDisposableStack();
    const before = await Deno.readFile(site.file(top));
    hooks.onFault = async (point) => void (point === "fold.named" && held.use(await hold()));
    for (const _ of ["during", "before"]) await assert.rejects(backups.fold(vm, middle), /is reading it/);
    hooks.onFault = undefined;
    await assert.rejects(backups.delete(vm, middle), /builds on it/);
    assert.deepEqual(await Deno.readFile(site.file(top)), before);
  }
  await Deno.writeTextFile(site.file(top, ".hold.of-a-dead-host"), "");
  await Deno.utime(site.file(top, ".hold.of-a-dead-host"), 1, 1);
  await backups.fold(vm, middle);
  await assert.rejects(backups.delete(vm, base), /builds on it/);
  await site.requireRestorable([base, top]);

  const intact = await Deno.readFile(site.file(base));
  await Deno.writeFile(
    site.file(base),
    intact.map((byte, at) => at > 600_000 && at % 9_000 === 0 ? ~byte : byte),
  );
  await assert.rejects(backups.fold(vm, base), /checksum mismatch/);
  assert.match((await backups.list(vm)).at(-1)?.flaw ?? "", /checksum mismatch/);
  await Deno.writeFile(site.file(base), intact);
  await site.requireRestorable([base, top]);

  await backups.folds.expire(vm, POOL, [base]);
  await assert.rejects(store.find(vm, base), /there is no backup/);
  await backups.delete(vm, top);
  assert.deepEqual([...await store.vms([POOL])], []);
});

Deno.test("a restore of a compressed backup asks for the space of its data", async () => {
  await using site = await chainSite(5);
  const backup = await site.store.find(site.vm, await site.add(1));
  const extents = await site.store.extents(backup, DISK, { offset: 0, length: 2 ** 30 });
  const dataBytes = extents.reduce((sum, { length }) => sum + length, 0);
  assert.ok((backup.manifest.disks[0]?.length ?? Infinity) < dataBytes);
  assert.equal(backup.manifest.disks[0]?.dataMiB, Math.ceil(dataBytes / 2 ** 20));
  assert.equal((await site.store.content(backup, DISK)).physicalMiB, Math.ceil(dataBytes / 2 ** 20));
});

Deno.test("a fold has its room promised until it ends, and does not take what others were promised", async () => {
  await using site = await chainSite(5);
  const { vm, backups, hooks, host: { storage: { room } } } = site;
  const [base, top] = [await site.add(1), await site.add(1)];
  room.freeMiB = () => Promise.resolve(100);
  {
    const copy = { key: "copy", mib: 80, writtenMiB: () => Promise.resolve(0) };
    await using _other = await room.promise("", copy);
    room.freeMiB = () => Promise.resolve(80);
    await assert.rejects(backups.fold(vm, base), /running copies still need 80 MiB/);
  }
  let promisedMiB = 0;
  hooks.onFault = async (point) => {
    if (point === "fold.merged") promisedMiB = await room.promises.promisedMiB("/vms/ds");
  };
  await backups.fold(vm, base);
  assert.ok(promisedMiB > 0);
  assert.equal(await room.promises.promisedMiB("/vms/ds"), 0);
  await site.requireRestorable([top]);
});
