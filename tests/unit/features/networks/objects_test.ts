// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Groups } from "../../../../lib/features/networks/server/groups.ts";
import type { NetworkObjects } from "../../../../lib/features/networks/server/options.ts";
import { readNeededObjects } from "../../../../lib/features/networks/server/needed_objects.ts";
import {
  ADDRESS_SETS,
  FIREWALLS,
  FORWARDS,
  NETWORKS,
} from "../../../../lib/features/networks/server/objects.ts";
import { LocalFiles } from "../../../../lib/posix/local_files.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import { ClusterObjects, type ObjectStore } from "../../../../lib/registry/cluster_objects.ts";
import { localTree } from "../../../support/local_tree.ts";
import { TempDir } from "../../../support/temp_dir.ts";

function objectsIn(store: ObjectStore): NetworkObjects {
  return {
    networks: new ClusterObjects(NETWORKS, store),
    firewalls: new Groups(new ClusterObjects(FIREWALLS, store)),
    sets: new ClusterObjects(ADDRESS_SETS, store),
    forwards: new ClusterObjects(FORWARDS, store),
  };
}

Deno.test("a start reads its VM's groups and sets, and none that it does not use", async () => {
  await using dir = await TempDir.create();
  let calls = 0;
  const files = new Proxy(new LocalFiles(), {
    get: (target, name) => (calls++, Reflect.get(target, name).bind(target)),
  });
  const here = objectsIn({ tree: new Tree(dir.path, files) });
  const other = objectsIn({ tree: localTree(dir.path) });
  const write = async (name: string, address: string): Promise<void> => {
    const rules = [`set:${name}`, address].map((
      remote,
    ) => ({ direction: "in", protocol: "any", remote } as const));
    await other.sets.change(name, () => ({ name, addresses: [address] }));
    await other.firewalls.change(name, () => ({ name, rules, tags: [`role=${name}`] }));
  };
  const start = async (): Promise<number> => {
    calls = 0;
    const nics = [{ network: "lan", mac: "", firewall: [] }];
    await readNeededObjects(here, { nics, custom: [{ name: "role", value: "web" }] });
    return calls;
  };
  for (const address of ["192.0.2.1", "192.0.2.2"]) {
    await write("web", address);
    await start();
    assert.deepEqual(here.sets.cachedOf("web")?.addresses, [address]);
    assert.equal(here.firewalls.cached.get("web")?.rules[1]?.remote, address);
  }
  const alone = await start();
  for (const name of ["a", "b", "c"]) await write(name, "192.0.2.3");
  assert.ok(await start() > alone, "new ones may have its tag");
  assert.equal(await start(), alone);
});

Deno.test("no object outgrows what older hosts read, in a dry run either", async () => {
  await using dir = await TempDir.create();
  const older = ["virt2"];
  const { sets } = objectsIn({ tree: localTree(dir.path), olderHosts: () => older });
  const set = { name: "big", addresses: Array.from({ length: 4_000 }, (_, at) => `2001:db8::${at}`) };
  for (const isDryRun of [true, false]) {
    await assert.rejects(sets.change("big", () => set, { isDryRun }), /until you upgrade virt2/);
  }
  older.pop();
  await sets.change("big", () => set);
  assert.deepEqual(await objectsIn({ tree: localTree(dir.path) }).sets.of("big"), set);
});
