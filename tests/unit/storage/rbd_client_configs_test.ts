// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ClientConfigs } from "../../../lib/storage/drivers/rbd/client_configs.ts";
import { NetworkPools, type PoolKeys, type StoredPool } from "../../../lib/storage/network_pools.ts";
import { until } from "../../../scripts/lab/until.ts";

Deno.test("the file with a pool's key follows a new key, and is removed with the pool", async () => {
  const pool = { path: "rbd://vms", user: "virtx", servers: ["mon1"] };
  let stored: readonly StoredPool[] = [{ ...pool, revision: "1" }];
  let changed = () => {};
  const pools = new NetworkPools();
  pools.useKeys({
    all: () => stored,
    watch(listener: () => void) {
      changed = listener;
      return { [Symbol.dispose]: () => {} };
    },
    reveal: ({ revision }: StoredPool) => Promise.resolve(`key${revision}`),
  } as PoolKeys);
  await using configs = new ClientConfigs(pools, await Deno.makeTempDir());
  const { file } = await configs.of("rbd://vms/web.disk0");
  assert.match(await Deno.readTextFile(file), /^key = key1$/m);
  assert.equal(Number((await Deno.stat(file)).mode) & 0o777, 0o600);

  stored = [{ ...pool, revision: "2" }];
  changed();
  const hasNewKey = async () => (await Deno.readTextFile(file)).includes("key = key2") || undefined;
  await until("the new key", hasNewKey, 30_000);

  // A job that has planned with the old user goes on with that user's key.
  stored = [{ ...pool, user: "other", revision: "3" }];
  changed();
  const other = await configs.of("rbd://vms/web.disk0");
  assert.match(await Deno.readTextFile(other.file), /^key = key3$/m);
  assert.match(await Deno.readTextFile(file), /^key = key2$/m);

  stored = [];
  changed();
  for (const path of [file, other.file]) {
    await until("the file to be removed", () => Deno.stat(path).then(() => undefined, () => true), 30_000);
  }
});
