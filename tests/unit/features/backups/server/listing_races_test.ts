// SPDX-License-Identifier: GPL-2.0-or-later
/** Backups are read first and judged afterwards. Any host may prune them in between. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { chainSite, POOL } from "./chain_site.ts";
import { track } from "./job_site.ts";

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
