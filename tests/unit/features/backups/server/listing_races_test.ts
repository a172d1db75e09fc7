// SPDX-License-Identifier: GPL-2.0-or-later
/** Backups are read first and judged afterwards. Any host may prune them in between. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { Holding } from "../../../../../lib/features/backups/server/vault/holdings.ts";
import type { BackupStore } from "../../../../../lib/storage/backups/backup_store.ts";
import { replaced } from "../../../../support/cli_in_process.ts";
import { chainSite, POOL } from "./chain_site.ts";
import { track } from "./job_site.ts";
import { DAY_MS, vaultSite } from "./vault_site.ts";

Deno.test("a listing leaves out the backups that are deleted while it runs", async () => {
  await using site = await chainSite(1);
  const { vm, store } = site;
  const full = await site.add(1, false);
  const increments = [await site.add(0.3, false), await site.add(0.3, false)];
  const read = await store.list(vm);
  for (const name of increments.toReversed()) await store.delete(await store.find(vm, name));
  assert.deepEqual((await store.describe(read)).map(({ name, flaw }) => [name, flaw]), [[full, ""]]);
});

Deno.test("a listing shows no damage in backups that are folded away while it runs", async () => {
  await using site = await chainSite(1);
  const { vm, store, backups } = site;
  const old = [await site.add(1, false), await site.add(1, false)];
  const kept = await site.add(1, false);
  const read = await store.list(vm);
  await backups.folds.expire(vm, POOL, old);
  assert.ok(await backups.folds.foldDue(vm, POOL, track));
  assert.deepEqual((await store.describe(read)).map(({ name, flaw }) => [name, flaw]), [[kept, ""]]);
});

Deno.test("a listing still shows a backup whose base has vanished", async () => {
  await using site = await chainSite(1);
  const { vm, store } = site;
  const full = await site.add(1, false);
  const increment = await site.add(0.3, false);
  const read = await store.list(vm);
  await Deno.remove(dirname(store.file({ vm, pool: POOL, name: full }, "backup.json")), {
    recursive: true,
  });
  const listed = await store.describe(read);
  assert.deepEqual(listed.map(({ name }) => name), [increment]);
  assert.notEqual(listed[0]?.flaw, "");
});

/** Deletes a backup just before the store first judges the backups that were read. */
function deletedBeforeJudgement(store: BackupStore, vm: string, name: string): Disposable {
  const { describe } = store;
  let isDeleted = false;
  return replaced(store, "describe", async (...args) => {
    if (!isDeleted) {
      isDeleted = true;
      await store.delete(await store.find(vm, name));
    }
    return await describe(...args);
  });
}

Deno.test("a fold keeps the base if its target is deleted just before it starts", async () => {
  await using site = await chainSite(1);
  const { vm, store, backups } = site;
  const full = await site.add(1, false);
  const increment = await site.add(0.3, false);
  using _deleting = deletedBeforeJudgement(store, vm, increment);
  await assert.rejects(backups.folds.foldAway(vm, full), /was deleted/);
  await site.requireRestorable([full]);
});

Deno.test("a vault gives each backup its own verdict when the listing leaves an older one out", async () => {
  await using site = await vaultSite({ keep: { last: 5 } });
  const { vm, store } = site;
  for (const cluster of [1, 2, 3]) {
    site.pass(DAY_MS);
    await site.backUp({ written: [cluster] });
    await site.pull();
  }
  const stored = await store.list(vm);
  const source = { id: stored[0]?.manifest.pulled?.source, pool: POOL } as Holding["source"];
  const { describe } = store;
  using _deleting = replaced(store, "describe", async (...args) => (await describe(...args)).slice(1));
  const { backups } = await Holding.read(store, source, vm);
  assert.deepEqual(
    backups.map(({ stored, shown }) => [stored.name, shown.name]),
    stored.slice(1).map(({ name }) => [name, name]),
  );
  assert.equal(backups.length, 2);
});
