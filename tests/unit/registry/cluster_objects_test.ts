// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as z from "zod";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import {
  ClusterObjects,
  type ObjectKind,
  type ObjectStore,
  tagOf,
} from "../../../lib/registry/cluster_objects.ts";
import { Generations } from "../../../lib/registry/generations.ts";
import { ObjectCache } from "../../../lib/registry/object_cache.ts";
import { localTree } from "../../support/local_tree.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { securedHost } from "../pki/support/credentials.ts";
import { SealedHosts } from "./support/sealed_hosts.ts";

type Counter = { readonly n: number } | undefined;
const NAME = numberedUuid(9);
const KIND: ObjectKind<Counter> = {
  name: "counters",
  called: "counters",
  schema: z.object({ n: z.int() }),
  absent: undefined,
};
const increment = (now: Counter): Counter => ({ ...now, n: (now?.n ?? 0) + 1 });

async function cluster() {
  const held = new AsyncDisposableStack();
  const dir = held.use(await TempDir.create());
  const hosts = held.use(await SealedHosts.create());
  const tree = localTree(dir.path);
  const open = (store: Partial<ObjectStore> = {}, kind = KIND) =>
    new ClusterObjects(kind, { tree, ...store });
  async function secured(number: number, store: Partial<ObjectStore> = {}, kind = KIND) {
    const { seal, credentials } = held.use(await hosts.start(numberedUuid(number), { kind: "object" }));
    return Object.assign(open({ seal, ...store }, kind), { credentials });
  }
  // Earlier versions write like this.
  const plain = new Generations<Counter>({ ...KIND, tree, directory: ".virtxd/counters" });
  const writePlain = () => plain.update(NAME, (now) => Promise.resolve({ value: increment(now?.value) }));
  const file = (generation: number) => dir.at(`.virtxd/counters/${NAME}/${generation}.json`);
  return Object.assign(held, { dir, open, secured, writePlain, file });
}

/** Runs a task the first time that a write gets to a fault point. */
function onceAt(point: string, task: () => Promise<unknown>): Partial<ObjectStore> {
  const tasks = [task];
  return { fault: async (at) => void (at === point && await tasks.pop()?.()) };
}

Deno.test("concurrent changes of several hosts are each applied once, and keep unknown fields", async () => {
  await using c = await cluster();
  await c.open().change(NAME, () => ({ n: 0, later: true }));
  const hosts = [c.open(), c.open(), c.open()];
  await Promise.all(hosts.flatMap((host) => Array.from({ length: 6 }, () => host.change(NAME, increment))));
  assert.deepEqual(await c.open().of(NAME), { n: 18, later: true });
});

Deno.test("a write that is followed at once has won, and one that was overtaken is repeated", async () => {
  for (const [point, before] of [["linked", undefined], ["written", { n: 2 }]] as const) {
    await using c = await cluster();
    const twice = () => c.open().change(NAME, increment).then(() => c.open().change(NAME, increment));
    assert.deepEqual(await c.open(onceAt(point, twice)).change(NAME, increment), before);
    assert.deepEqual(await c.open().of(NAME), { n: 3 });
  }
});

Deno.test("a write that an earlier version follows at once is not reported as refused", async () => {
  await using c = await cluster();
  await c.writePlain();
  const objects = c.open(onceAt("linked", c.writePlain));
  const guard = {
    kind: objects.kind.name,
    check: (now: unknown) => assert.equal(tagOf(now), tagOf({ n: 1 })),
    record() {},
  };
  const change = objects.change(NAME, increment, { guard });
  await assert.rejects(change, /check whether the change was applied/);
});

Deno.test("a write that stops at any step leaves the old or the new object", async () => {
  for (const point of ["written", "linked", "decided", "replaced"]) {
    await using c = await cluster();
    const other = await c.secured(2);
    await other.change(NAME, increment);
    const dying = await c.secured(1, onceAt(point, () => Promise.reject(new Error("killed"))));
    await assert.rejects(dying.change(NAME, increment), /killed/);
    assert.deepEqual(await other.change(NAME, increment), { n: point === "written" ? 1 : 2 });
  }
});

Deno.test("an unsigned, edited, replayed or removed object is reported, and the cached one stays", async () => {
  await using c = await cluster();
  const health = new Health();
  const host = await c.secured(1, { health });
  await host.change(NAME, increment);
  const first = await Deno.readTextFile(c.file(1));
  await host.change(NAME, increment);
  const second = await Deno.readTextFile(c.file(2));
  for (
    const [damage, reason] of [
      [() => Deno.writeTextFile(c.file(2), second.replace('{"n":2}', "null")), /not what a host/],
      [() => Deno.writeTextFile(c.file(2), first), /is older/],
      [() => Deno.remove(c.dir.at(".virtxd/counters"), { recursive: true }), /is missing/],
      [c.writePlain, /is not signed/],
    ] as const
  ) {
    await damage();
    await host.refresh();
    assert.match(health.conditions[0]?.reason ?? "", reason);
    assert.deepEqual([...await host.all()], [[NAME, { n: 2 }]]);
  }
  await host.change(NAME, (now) => now);
  assert.deepEqual(health.conditions, []);
  assert.deepEqual(await (await c.secured(2)).of(NAME), { n: 2 });
});

Deno.test("what a host wrote before its removal is signed again, and what it writes later is rejected", async () => {
  await using c = await cluster();
  const [removed, witness, newcomer] = [await c.secured(1), await c.secured(2), await c.secured(3)];
  await removed.change(NAME, increment);
  await witness.refresh();
  for (const host of [witness, newcomer]) host.credentials.revoke(new Map([[numberedUuid(1), Infinity]]));
  assert.equal(await newcomer.of(NAME), undefined);
  await witness.refresh();
  assert.deepEqual(await newcomer.of(NAME), { n: 1 });
  await removed.change(NAME, increment);
  await witness.refresh();
  assert.match((await newcomer.find(NAME)).flaw ?? "", /removed host/);
});

Deno.test("objects outlast a restart, the securing of a single host, and a CA rotation", async () => {
  await using c = await cluster();
  const openCache = () => ObjectCache.open(c.dir.at("cache.json"), silentLogger);
  {
    await using cache = await openCache();
    await c.open({ cache }).change(NAME, increment);
  }
  await using cache = await openCache();
  const host = await c.secured(1, { cache });
  assert.deepEqual([...host.cached], [[NAME, { n: 1 }]]);
  await host.refresh();
  assert.deepEqual(await (await c.secured(2)).of(NAME), { n: 1 });

  const newcomer = await c.secured(3);
  const { authority, credentials } = await securedHost({ host: numberedUuid(1) });
  host.credentials.replace(credentials);
  newcomer.credentials.replace((await securedHost({ authority, host: numberedUuid(3) })).credentials);
  const { spec, stored } = await newcomer.find(NAME); // as after a disaster recovery without the CA
  assert.deepEqual([spec, stored?.value], [undefined, { n: 1 }]);
  await host.refresh();
  assert.deepEqual(await newcomer.of(NAME), { n: 1 });
});

Deno.test("a kind that allows unsigned objects is shared with earlier versions", async () => {
  await using c = await cluster();
  const host = await c.secured(1, {}, { ...KIND, allowsUnsigned: true, isPolled: true });
  await host.change(NAME, increment);
  assert.equal((await host.find(NAME)).signer, numberedUuid(1));
  await c.writePlain();
  assert.deepEqual(await host.of(NAME), { n: 2 });
});

Deno.test("an object too large to be read back is refused", async () => {
  await using c = await cluster();
  await assert.rejects(c.open().change(NAME, () => ({ n: 1, text: "x".repeat(8 << 20) })), /the limit is/);
  assert.equal(await c.open().of(NAME), undefined);
});
