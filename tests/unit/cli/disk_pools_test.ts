// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withPoolPaths } from "../../../lib/cli/changes/disk_pools.ts";
import { definitionFromFlags } from "../../../lib/cli/definition/flags.ts";
import type { PoolItem } from "../../../lib/client/storage.ts";
import type { VirtxError } from "../../../lib/model/error.ts";
import { allDisks } from "../../../lib/model/vm.ts";

const items = ["/vms", "/vms/ds/fast", "/vms/ds/a,b"].map((name) => ({ name, kind: "nfs" } as PoolItem));
const cluster = { storage: () => Promise.resolve({ items, paused: [], missing: [] }) };

async function pathsOf(...disk: string[]): Promise<string[]> {
  const flags = await withPoolPaths({ name: "web", memory: "1GiB", disk }, () => Promise.resolve(cluster));
  return allDisks(definitionFromFlags(flags)).map(({ path }) => path);
}

Deno.test("pool= puts a new disk into a pool, by its name or its path", async () => {
  assert.deepEqual(
    await pathsOf("1GiB,pool=fast", "pool=/vms/ds/fast/,size=1GiB", "1GiB,pool=/vms", "1GiB,pool=a,,b"),
    [
      "/vms/ds/fast/web/disk0.qcow2",
      "/vms/ds/fast/web/disk1.qcow2",
      "/vms/ds/web/disk0.qcow2",
      "/vms/ds/a,b/web/disk0.qcow2",
    ],
  );
});

Deno.test("pool= is refused if there is no such pool, or if the disk has a path", async () => {
  await assert.rejects(
    pathsOf("1GiB,pool=fas"),
    /no pool \/vms\/ds\/fas; available pools: \/vms, \/vms\/ds\/fast/,
  );
  await assert.rejects(
    pathsOf("/vms/ds/x.raw,pool=fast"),
    ({ issues }: VirtxError) => issues[0]?.message === "must be left out if the disk has a path",
  );
});

Deno.test("no server is asked unless a disk names a pool", async () => {
  const flags = { disk: ["/vms/ds/x,,pool=y.raw"] };
  assert.equal(await withPoolPaths(flags, () => assert.fail()), flags);
});
