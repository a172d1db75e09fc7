// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Extent } from "../../lib/model/api.gen.ts";
import { DRY_RUN } from "../../lib/model/dry_run.ts";
import { parsePoolUrl } from "../../lib/model/network_pool.ts";
import { isFull } from "../../lib/model/storage/pool.ts";
import { awaitedLater } from "../../lib/std/background.ts";
import { forEachConcurrently } from "../../lib/std/concurrently.ts";
import { delay } from "../../lib/std/delay.ts";
import { once } from "../../lib/std/once.ts";
import { settlesWithin } from "../../lib/std/timeout.ts";
import type { CreatedDisk, NewDisk } from "../../lib/storage/drivers/driver.ts";
import { unreadable } from "../../lib/storage/drivers/rbd/answers.ts";
import { Connection } from "../../lib/storage/drivers/rbd/connection.ts";
import type { RbdFence } from "../../lib/storage/drivers/rbd/fence.ts";
import { loadLibrbd } from "../../lib/storage/drivers/rbd/librbd.ts";
import { must } from "../../scripts/command.ts";
import { Ceph, CEPH_POOL, DATA_POOL, RBD } from "../../scripts/lab/ceph.ts";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { driverContract } from "../support/driver_contract.ts";
import { diskAt, SharedStorage } from "../support/shared_storage.ts";
import { deleteDisk, fixedKeys } from "../support/storage_drivers.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { numberedUuid } from "../support/vm_info.ts";
import { walkLength } from "../support/walk_length.ts";
import { RbdWriter } from "./support/rbd_writer.ts";

/** The RBD driver on a real Ceph, without hosts. VIRTX_TEST_ROUNDS changes the number of take-overs. */
const ROUNDS = walkLength("VIRTX_TEST_ROUNDS", { short: 12, long: 200 });
const VM = numberedUuid(1);

const cluster = once(async () => {
  const ceph = await Ceph.start({ hostname: "127.0.0.1", port: 3300 });
  await ceph.addPool();
  return ceph;
});
Deno.test.afterAll(async () => await (await cluster())[Symbol.asyncDispose]());

/** librbd and the cluster outlast each test. */
function test(name: string, fn: (ceph: Ceph) => Promise<void>): void {
  Deno.test(name, { sanitizeResources: false, sanitizeOps: false }, async () => await fn(await cluster()));
}

async function hostOn(ceph: Ceph, n = 1) {
  const held = new AsyncDisposableStack(), shared = held.use(await SharedStorage.create());
  const storage = shared.storage({
      hostUuid: numberedUuid(n),
      scratch: `${shared.root}/scratch`,
      trashMs: 3_600_000,
    }),
    { disks } = storage;
  storage.network.useKeys(fixedKeys(ceph.login));
  held.use(storage.network.drivers);
  const create = async (name: string, more: Partial<NewDisk> = {}): Promise<string> => {
    const disk = { ...diskAt(`${RBD}/${name}`), ...more }, created = await disks.plan(disk, "tag");
    await disks.provision(created, disk);
    await disks.commit(created);
    return disk.path;
  };
  return Object.assign(held, { shared, storage, create, native: await disks.native(RBD) });
}

driverContract("rbd", cluster);

const FAULTS = ["frozen", "partitioned", "powered off"] as const;

/** A guest is lost in the middle of a write, another host starts one, and the first comes back. */
async function hasTwoWriters(
  ceph: Ceph,
  name: string,
  fault: typeof FAULTS[number],
  hasLock: boolean,
  guards: { record(): Promise<unknown>; seize(): Promise<unknown> },
): Promise<boolean> {
  await using old = await RbdWriter.open(ceph, name);
  await guards.record();
  if (hasLock) assert.ok(await old.does("write -P 1 0 8k"));
  await using away = new AsyncDisposableStack();
  away.use(fault === "frozen" ? old.freeze() : await old.partition());
  const late = awaitedLater(old.does("write -P 2 0 4k"));
  await delay(50);
  if (fault === "powered off") await old[Symbol.asyncDispose]();
  await guards.seize();
  await using next = await RbdWriter.open(ceph, name);
  assert.ok(!hasLock || await next.does("read -P 1 4k 4k"), "an acknowledged write is lost");
  assert.ok(await next.does("write -P 3 0 8k"));
  await away.disposeAsync();
  // An evicted client gets an error, or waits for the lock for ever.
  const hasWritten = await settlesWithin(hasLock ? 60_000 : 8_000, late) && await late;
  return hasWritten || !await next.does("read -P 3 0 8k");
}

test(`fence: one writer in ${ROUNDS} take-overs from frozen, partitioned and powered-off guests`, async (ceph) => {
  await using one = await hostOn(ceph, 1), two = await hostOn(ceph, 2);
  await forEachConcurrently(8, Array(ROUNDS).keys(), async (round) => {
    const name = `round${round}`, path = await one.create(name), fault = FAULTS[round % 3] ?? "frozen";
    const guards = {
      record: () => one.native.fence.record(path, VM),
      seize: () => two.native.fence.seize(path, VM),
    };
    assert.equal(await hasTwoWriters(ceph, name, fault, round % 4 !== 0, guards), false, `${name}: ${fault}`);
  });
});

test("fence: a guest that Ceph has forgotten is evicted, and writes again if either guard is removed", async (ceph) => {
  await using one = await hostOn(ceph, 1), two = await hostOn(ceph, 2);
  const results = await Promise.all(["both", "record", "seize"].map(async (name) => {
    const path = await one.create(name);
    return await hasTwoWriters(ceph, name, "frozen", false, {
      record: async () => name !== "seize" && await one.native.fence.record(path, VM),
      async seize() {
        const isUnseen = () =>
          two.native.fence.seize(path, "another VM", DRY_RUN).then(() => true, () => undefined);
        await until("its watch to expire", isUnseen, 120_000, 1_000);
        if (name !== "record") await two.native.fence.seize(path, VM);
      },
    });
  }));
  assert.deepEqual(results, [false, true, true]);
});

test("fence: strangers are left alone, and an eviction lasts until its host has ended the guest", async (ceph) => {
  await using one = await hostOn(ceph, 1), two = await hostOn(ceph, 2);
  const path = await one.create("lasting");
  await using guest = await RbdWriter.open(ceph, "lasting");
  await assert.rejects(two.native.fence.seize(path, VM, DRY_RUN), /Ceph client 127.* has it open/);
  const [client = ""] = await one.native.fence.record(path, VM);
  await assert.rejects(two.native.fence.seize(path, numberedUuid(2), DRY_RUN), /has it open/);
  assert.ok(await guest.does("write 0 4k"));
  await two.native.fence.seize(path, VM);
  await using next = await RbdWriter.open(ceph, "lasting");
  assert.ok(await next.does("write 0 4k"));
  assert.ok((await one.native.fence.evicted(RBD)).has(client));
  const daysLeft = async (): Promise<number> => {
    const [, end = ""] =
      new RegExp(`${client} (\\S+)`).exec(await ceph.run("ceph", "osd", "blocklist", "ls")) ?? [];
    return Math.round((Date.parse(end) - Date.now()) / 86_400_000);
  };
  await two.native.fence.release(path, VM, () => Promise.resolve(true));
  await one.native.fence.release(path, VM, () => Promise.resolve(false));
  const fence = one.native.fence as RbdFence, later = performance.now() + 7_200_000;
  await fence.sweep(RBD, later);
  assert.equal(await daysLeft(), 3_650);
  await one.native.fence.release(path, VM, () => Promise.resolve(true));
  await fence.sweep(RBD);
  assert.ok((await fence.evicted(RBD)).has(client));
  await fence.sweep(RBD, later);
  assert.ok(!(await fence.evicted(RBD)).has(client));
});

test("fence: another tool's short eviction is never lifted, and no guest starts on it", async (ceph) => {
  await using one = await hostOn(ceph, 1), two = await hostOn(ceph, 2);
  const path = await one.create("short"), { fence, hosts } = two.native;
  await using guest = await RbdWriter.open(ceph, "short");
  const [client = ""] = await one.native.fence.record(path, VM);
  assert.ok(await guest.does("write 0 4k"));
  await using _frozen = guest.freeze();
  const map = async (...epoch: string[]): Promise<{ epoch: number; blocklist: Record<string, string> }> =>
    JSON.parse(await ceph.run("ceph", "osd", "dump", ...epoch, "--format=json"));
  await ceph.run("ceph", "osd", "blocklist", "add", client); // for an hour
  const first = await map(), refusal = new RegExp(`only until .* ceph osd blocklist rm ${client}`);
  assert.ok(first.blocklist[client]);
  await ceph.run("ceph", "osd", "blocklist", "add", client, "315360000"); // Ceph ignores this
  await hosts?.evict(RBD, [client]);
  await assert.rejects(fence.seize(path, VM, DRY_RUN), refusal);
  await assert.rejects(fence.seize(path, VM), refusal);
  for (let { epoch } = await map(); epoch > first.epoch; epoch--) {
    assert.equal((await map(String(epoch))).blocklist[client], first.blocklist[client]);
  }

  // Both remedies of the manual.
  await ceph.run("ceph", "osd", "blocklist", "rm", client);
  await fence.seize(path, VM);
  assert.ok(Date.parse((await map()).blocklist[client] ?? "") > Date.now() + 3_000 * 86_400_000);
  await using next = await RbdWriter.open(ceph, "short");
  assert.ok(await next.does("write 0 4k"));
  await ceph.run("ceph", "config", "set", "mon", "mon_osd_blocklist_default_expire", "315360000");
  await ceph.run("ceph", "osd", "blocklist", "add", ...await one.native.fence.record(path, VM));
  await ceph.run("ceph", "config", "rm", "mon", "mon_osd_blocklist_default_expire");
  await fence.seize(path, VM);
});

test("fence: the lock of a killed guest is broken once its host has seen it end", async (ceph) => {
  await using host = await hostOn(ceph);
  const path = await host.create("killed");
  {
    await using guest = await RbdWriter.open(ceph, "killed");
    assert.ok(await guest.does("write 0 4k"));
    await host.native.fence.record(path, VM);
  }
  await host.native.fence.release(path, VM, () => Promise.resolve(true));
  assert.equal(await ceph.run("rbd", "lock", "ls", `${CEPH_POOL}/killed`), "");
});

test("fence: the lock of a lost host hinders no change, and a silent guest of this host is spared", async (ceph) => {
  await using host = await hostOn(ceph);
  const { storage: { disks }, native: { snapshots, fence, trash } } = host;
  const changes: Record<string, (created: CreatedDisk) => Promise<void>> = {
    snapshot: ({ path }) => snapshots.take(path, "one"),
    resize: ({ path }) => disks.resize({ ...diskAt(path), size: 4_096 }),
    trash: async ({ path }) => await trash.put({ path, mark: await disks.mark(path) ?? assert.fail() }),
    undo: (created) => disks.undo(created),
    own: ({ path }) => assert.rejects(snapshots.take(path, "one"), /lost contact with Ceph/),
  };
  const failures = await Promise.all(
    Object.entries(changes).map(async ([name, change]) => {
      const disk = diskAt(`${RBD}/stale-${name}`), created = await disks.plan(disk, "tag");
      await disks.provision(created, disk);
      await using guest = await RbdWriter.open(ceph, `stale-${name}`);
      assert.ok(await guest.does("write 0 4k"));
      if (name === "own") await fence.record(disk.path, VM);
      {
        await using _frozen = guest.freeze();
        const isUnseen = () =>
          fence.seize(disk.path, "another VM", DRY_RUN).then(() => true, () => undefined);
        await until("its watch to expire", isUnseen, 120_000, 2_000);
        const failure = await change(created).catch((error) => `${name}: ${error}`);
        if (failure) return [failure];
      }
      return name !== "own" || await guest.does("write 0 4k") ? [] : ["the guest is evicted"];
    }),
  );
  assert.deepEqual(failures.flat(), []);
});

test("fence: a guest answers through Ceph unless it is frozen, and a silent OSD is no answer", async (ceph) => {
  await using host = await hostOn(ceph);
  const path = await host.create("witness"), hosts = host.native.hosts ?? assert.fail();
  assert.equal(await hosts.ping(RBD, [path]), false);
  await using guest = await RbdWriter.open(ceph, "witness");
  assert.equal(await hosts.ping(RBD, [path]), true);
  await using _frozen = guest.freeze();
  assert.equal(await hosts.ping(RBD, [path]), false);
  const asked = awaitedLater(hosts.ping(RBD, [path]));
  using _away = ceph.freeze("osd");
  await assert.rejects(asked, /does not answer/);
});

test("data: copies, linked clones and increments have what the guest wrote and discarded", async (ceph) => {
  await using host = await hostOn(ceph);
  const { shared, storage, native: { snapshots, trash } } = host, file = shared.at("/vms/ds/data.raw");
  await Deno.writeFile(file, new Uint8Array(16 << 20).fill(7));
  const source = await host.create("copy", { source: "/vms/ds/data.raw" });
  await host.create("", { source, path: "/vms/ds/back.raw" });
  await must(["cmp", file, shared.at("/vms/ds/back.raw")]);
  const staged = await storage.contents.ofDisk("/vms/ds/data.raw", []);
  const path = await host.create("linked", { staged, image: "data", linked: true, size: 4_200 });
  await using guest = await RbdWriter.open(ceph, "linked");
  const store = await storage.backups(), random = seededRandom(1), { signal } = new AbortController();
  let base: string | undefined;
  for (let n = 0; n < 6; n++) {
    await snapshots.take(path, `s${n}`);
    const content = await snapshots.content(path, `s${n}`);
    const image = await store.createImage(
      { pool: "/vms", vm: VM, name: `20260101-00000${n}` },
      0,
      content.bytes,
      base,
    );
    await (base
      ? image.fillRanges(content, snapshots.changes(path, `s${n - 1}`, `s${n}`), signal)
      : image.fill(content, signal));
    await must([
      "qemu-img",
      "compare",
      base = image.file,
      `rbd:${CEPH_POOL}/linked@s${n}:conf=${ceph.config}`,
    ], { timeoutMs: 600_000 });
    // First objects that only the parent has: a whole one, an end, and a middle.
    const commands = n === 0
      ? ["discard 0 4M", "discard 6M 2M", "discard 9M 1M", "write 4095M 2M"]
      : Array.from(
        { length: 8 },
        (_, at) =>
          `${["write -P " + (8 * n + at), "discard", "write -z -u"][Math.floor(3 * random())]} ${
            512 * Math.floor(40_000 * random())
          } ${512 << Math.floor(15 * random())}`,
      );
    for (const command of commands) assert.ok(await guest.does(command), command);
  }
  const parent = `${RBD}/${
    (await host.native.volumes(RBD)).find(({ name }) => name.startsWith("_image.data."))?.name
  }`;
  await assert.rejects(
    trash.put({ path: parent, mark: await storage.disks.mark(parent) ?? assert.fail() }),
    /linked clones need it/,
  );
});

/** Whether the changes include this offset. */
function covers(changes: readonly Extent[], at: number): boolean {
  return changes.some(({ offset, length }) => offset <= at && at < offset + length);
}

test("data: the changes of a 10 TiB disk cost by what has changed", async (ceph) => {
  await using host = await hostOn(ceph);
  const { snapshots, fence } = host.native;
  const path = await host.create("huge", { size: 10 * 2 ** 20 });
  await using guest = await RbdWriter.open(ceph, "huge");
  await fence.record(path, VM);
  // Were these compared, each would cost nine requests, with the gap after it.
  for (let n = 0; n < 200; n++) assert.ok(await guest.does(`write ${36 * n}M 4k`));
  await snapshots.take(path, "s0");
  const offsets = [2 ** 20, 2 ** 40 - 65_536, 2 ** 40, 10 * 2 ** 40 - 65_536];
  for (const [n, written] of [[], offsets].entries()) {
    for (const offset of written) assert.ok(await guest.does(`write ${offset} 64k`));
    await snapshots.take(path, `s${n + 1}`);
    const before = await ceph.served();
    const changes = (await Array.fromAsync(snapshots.changes(path, `s${n}`, `s${n + 1}`))).flat();
    const requests = (await ceph.served()).requests - before.requests;
    print(`${written.length} changes in 10 TiB: ${requests} requests\n`);
    assert.ok(requests > 0 && requests < 1_000, `${requests} requests`);
    assert.ok(written.every((offset) => covers(changes, offset)));
    // A new object counts from its start.
    assert.ok(changes.every(({ offset, length }) => written.includes(offset + length - 65_536)));
    assert.equal(covers(changes, 0), false);
  }
});

test("data: changes are found after rbd snap rollback, past deleted snapshots, and without an object map", async (ceph) => {
  await using host = await hostOn(ceph);
  const { snapshots, fence } = host.native;
  const path = await host.create("rolled");
  const image = `${CEPH_POOL}/rolled`;
  const start = async (): Promise<RbdWriter> => {
    await fence.seize(path, VM);
    const guest = await RbdWriter.open(ceph, "rolled");
    await fence.record(path, VM);
    return guest;
  };
  const changedMiB = async (since: string, name: string): Promise<number[]> => {
    await snapshots.take(path, name);
    const changes = (await Array.fromAsync(snapshots.changes(path, since, name))).flat();
    return [0, 4, 8].filter((mib) => covers(changes, mib * 2 ** 20));
  };
  {
    await using guest = await start();
    assert.ok(await guest.does("write -P 1 0 12M"));
    await snapshots.take(path, "first");
    assert.deepEqual(await changedMiB("first", "clean"), []);
    assert.ok(await guest.does("write -P 2 4M 64k"));
    await snapshots.take(path, "between");
    await snapshots.delete(path, "between");
    assert.deepEqual(await changedMiB("clean", "before"), [4]);
  }
  await fence.release(path, VM, () => Promise.resolve(true));
  await ceph.run("rbd", "snap", "rollback", `${image}@clean`);
  for (const name of ["first", "clean"]) await snapshots.delete(path, name);
  await using guest = await start();
  assert.ok((await changedMiB("before", "after")).includes(4));

  await ceph.run("rbd", "feature", "disable", image, "object-map");
  assert.ok(await guest.does("write -P 3 8M 64k"));
  assert.deepEqual(await changedMiB("after", "unmapped"), [8]);
  assert.ok(await guest.does("write -P 4 0 64k"));
  await ceph.run("rbd", "feature", "enable", image, "object-map");
  assert.deepEqual(await changedMiB("unmapped", "invalid"), [0]);
});

test("data: images, clones and the reported space are those of the data pool", async (ceph) => {
  await using host = await hostOn(ceph);
  await Deno.writeFile(host.shared.at("/vms/ds/data.raw"), new Uint8Array(1 << 20).fill(7));
  const staged = await host.storage.contents.ofDisk("/vms/ds/data.raw", []);
  await host.create("placed");
  await host.create("placed-clone", { staged, image: "placed", linked: true });
  for (const name of ["placed", "placed-clone"]) {
    const info = JSON.parse(await ceph.run("rbd", "info", `${CEPH_POOL}/${name}`, "--format=json"));
    assert.equal(info.data_pool ?? CEPH_POOL, DATA_POOL);
  }
  await ceph.run("ceph", "osd", "pool", "set-quota", DATA_POOL, "max_bytes", "5G");
  await until(
    "the quota",
    async () => (await host.native.report(RBD)).space?.capacity === 5_120 || undefined,
    60_000,
  );
  await ceph.run("ceph", "osd", "pool", "set-quota", DATA_POOL, "max_bytes", "0");
});

test("data: the trash restores an image with its snapshots, never over another, and empties it", async (ceph) => {
  await using host = await hostOn(ceph);
  const { storage, native } = host, path = await host.create("deleted"), id = numberedUuid(1);
  const marked = async () => ({ path, mark: await storage.disks.mark(path) ?? assert.fail() }),
    first = await marked();
  await native.snapshots.take(path, "kept");
  await deleteDisk(storage, path, first.mark);
  await ceph.run("rbd", "trash", "purge", CEPH_POOL);
  await host.create("deleted");
  await assert.rejects(storage.trash.restore(id), /exists/);
  await native.trash.put(await marked());
  await assert.rejects(
    storage.trash.restore(id, () => Promise.reject(new Error("not defined"))),
    /not defined/,
  );
  assert.equal(await native.trash.find(first), "trashed");
  assert.deepEqual(await storage.trash.restore(id), [path]);
  assert.deepEqual(await native.snapshots.list(path), ["kept"]);
  await deleteDisk(storage, path, first.mark);
  const renamed = `${path}.renamed`;
  assert.deepEqual(await storage.trash.restore(id, undefined, undefined, { paths: { [path]: renamed } }), [
    renamed,
  ]);
  assert.deepEqual(await native.snapshots.list(renamed), ["kept"]);
  await deleteDisk(storage, renamed, first.mark);
  await storage.trash.empty(id);
  assert.equal(await native.trash.find(first), undefined);
});

test("sparsify frees zeros, keeps data and snapshots, and can be aborted", async (ceph) => {
  await using host = await hostOn(ceph);
  const { native } = host;
  const path = await host.create("sparse", { size: 64 });
  const usedMiB = async () => (await native.content(path)).physicalMiB;
  const io = (image: string, flags: string[], ...commands: string[]) =>
    must([
      ...["qemu-io", "-f", "raw", ...flags, ...commands.flatMap((command) => ["-c", command])],
      `rbd:${CEPH_POOL}/${image}:conf=${ceph.config}`,
    ]);
  await io("sparse", [], "write -P 7 0 8M");
  await native.snapshots.take(path, "before");
  await io("sparse", [], "write -P 0 4M 60M");
  assert.equal(await usedMiB(), 64);

  await assert.rejects(native.sparsify(path, (share) => assert.ok(share < 0.25, "give way")), /give way/);
  assert.ok(await usedMiB() >= 44, "it has stopped early");
  await native.sparsify(path, () => {});
  assert.equal(await usedMiB(), 4);
  await io("sparse", ["-r"], "read -P 7 0 4M", "read -P 0 4M 60M");
  await io("sparse@before", ["-r"], "read -P 7 0 8M");

  // An incremental backup must still learn of the data that zeros have replaced.
  await native.snapshots.take(path, "after");
  const changes = (await Array.fromAsync(native.snapshots.changes(path, "before", "after"))).flat();
  assert.ok(changes.some(({ offset, length }) => offset <= 4 << 20 && offset + length >= 8 << 20));
});

test("faults: each wrong login names its cause", async (ceph) => {
  await using host = await hostOn(ceph);
  const { native } = host, { url, key } = ceph.login, pool = parsePoolUrl(url);
  const weak = (await ceph.run(
    "ceph",
    "auth",
    "get-or-create-key",
    "client.weak",
    "mon",
    "profile rbd",
    "osd",
    "allow rwx",
  ))
    .trim();
  assert.match(await native.probe(pool, key), /^[0-9a-f-]{36}$/);
  await assert.rejects(native.probe(pool, weak), /rejects the key of client.virtx/);
  for (const bad of ["A".repeat(40), "/".repeat(40), key.slice(0, 20)]) {
    await assert.rejects(native.probe(pool, bad), /key/);
  }
  await assert.rejects(native.probe({ ...pool, user: "weak" }, weak), /profile rbd/);
  await assert.rejects(native.probe({ ...pool, path: "rbd://none" }, key), /has no pool "none"/);
  await assert.rejects(native.probe({ ...pool, id: VM }, key), /belong to Ceph cluster/);
});

test("faults: a key type that librbd cannot read is named, for the pool and for the fence", async (ceph) => {
  await using host = await hostOn(ceph);
  const pool = parsePoolUrl(ceph.login.url);
  const hosts = host.native.hosts ?? assert.fail();
  const keyOf = (type: number): string =>
    Uint8Array.of(type, ...Array(9).fill(0), 32, 0, ...Array(32).fill(7)).toBase64();
  const attribute = (name: string) => Promise.resolve(name === "ceph.client_id" ? "client4242" : undefined);
  const fence = (password: string) => hosts.mountClient(RBD, attribute, { user: "fence", password });
  const version = (await ceph.run("rbd", "--version")).split(" ")[2];
  // A Ceph that knows aes256k gives that type to its own keys.
  const expected = Uint8Array.fromBase64(ceph.login.key)[0] === 2
    ? /rejects the key|needs its key/
    : new RegExp(`type aes256k, .* librbd ${version} cannot read; .*19.2.6.* auth_allowed_ciphers`);
  for (const login of [(key: string) => host.native.probe(pool, key), fence]) {
    await assert.rejects(login(keyOf(2)), expected);
    await assert.rejects(login(keyOf(9)), new RegExp(`unknown type 9, .* librbd ${version};`));
  }
});

test("faults: each wrong data pool names its cause", async (ceph) => {
  await using host = await hostOn(ceph);
  const pool = parsePoolUrl(ceph.login.url);
  const setDataPool = async (name: string): Promise<void> =>
    void await ceph.run("rbd", "config", "pool", "set", CEPH_POOL, "rbd_default_data_pool", name);
  await using _reset = { [Symbol.asyncDispose]: () => setDataPool(DATA_POOL) };
  await ceph.run("ceph", "osd", "pool", "create", "denied", "1");
  for (
    const [name, why] of [["none", /has no pool "none"/], ["denied", /profile rbd pool=denied/]] as const
  ) {
    await setDataPool(name);
    await assert.rejects(host.native.probe(pool, ceph.login.key), why);
    await assert.rejects(host.create("misplaced"), why);
  }
  if (DATA_POOL === CEPH_POOL) return; // one OSD cannot serve an erasure-coded pool
  await assert.rejects(
    host.native.probe({ ...pool, path: `rbd://${DATA_POOL}` }, ceph.login.key),
    /is erasure-coded/,
  );
  await ceph.addErasurePool("appending");
  await setDataPool("appending");
  const key = (await ceph.run("ceph", "auth", "get-key", "client.admin")).trim();
  await assert.rejects(
    host.native.probe({ ...pool, user: "admin" }, key),
    /appending allow_ec_overwrites true/,
  );
});

test("faults: an unreadable answer is quoted with the monitors' version", async (ceph) => {
  await using connection = await Connection.open(loadLibrbd(), parsePoolUrl(ceph.login.url), ceph.login.key);
  const version = (await ceph.run("ceph-mon", "--version")).split(" ")[2];
  assert.equal(
    await unreadable(connection, "df", [1]),
    `cannot parse the answer of ceph df (version ${version}): [1]`,
  );
});

test("faults: an image that cannot be opened hides no other", async (ceph) => {
  await using host = await hostOn(ceph);
  await host.create("sound");
  const path = await host.create("damaged");
  const header = `rbd_header.${(await host.storage.disks.mark(path))?.inode}`;
  await ceph.run("rados", "-p", CEPH_POOL, "setomapval", header, "size", "x");
  const sizes = new Map((await host.native.volumes(RBD)).map(({ name, bytes }) => [name, bytes]));
  assert.deepEqual([sizes.get("sound"), sizes.get("damaged")], [16 << 20, 0]);
  await assert.rejects(host.native.content(path), /of librbd \d+\.\d+\.\d+ has failed/);
});

test("faults: a pool at either quota counts as full", async (ceph) => {
  await using host = await hostOn(ceph);
  await host.create("counted");
  for (const [pool, quota] of [[CEPH_POOL, "max_objects"], [DATA_POOL, "max_bytes"]] as const) {
    for (const limit of ["1", "0"]) {
      await ceph.run("ceph", "osd", "pool", "set-quota", pool, quota, limit);
      await until(`${quota} = ${limit} to show`, async () => {
        const { space } = await host.native.report(RBD);
        return space && isFull(space) === (limit === "1") || undefined;
      }, 60_000);
    }
  }
  await until("room", async () => !(await ceph.run("ceph", "health")).includes("full") || undefined, 60_000);
});

// Must be the last test: it leaves the pool full.
test("faults: it outlasts silent monitors, silent OSDs and a full pool", async (ceph) => {
  await using host = await hostOn(ceph);
  const { storage, native } = host, path = await host.create("filler");
  const free = () => native.report(RBD).then(({ space }) => space?.free, () => undefined);
  for (const daemon of ["mon", "osd"] as const) {
    await until("the pool to answer", free, 120_000, 1_000);
    using _away = ceph.freeze(daemon);
    const asked = Array.from(
      { length: 40 },
      (_, at) => daemon === "osd" && at % 2 ? native.snapshots.take(path, `s${at}`) : native.report(RBD),
    );
    await Promise.all(asked.map((one) => assert.rejects(one, /does not answer|no Ceph monitor answers/)));
  }
  await until("the pool to answer", free, 120_000, 1_000);
  assert.equal((await native.report(RBD)).trouble, undefined);
  for (const pool of new Set([CEPH_POOL, DATA_POOL])) {
    await ceph.run("ceph", "osd", "pool", "set-quota", pool, "max_bytes", "1");
  }
  await until(
    "the pool to be full",
    async () =>
      (await ceph.run("ceph", "health")).includes(`${new Set([CEPH_POOL, DATA_POOL]).size} pool(s) full`) ||
      undefined,
    120_000,
    1_000,
  );
  assert.equal(await free(), 0);
  await assert.rejects(host.create("more"), /quota/);
  await native.fence.seize(path, VM);
  const mark = await storage.disks.mark(path) ?? assert.fail();
  await deleteDisk(storage, path, mark);
  await storage.trash.empty(numberedUuid(1));
  assert.equal(await native.trash.find({ path, mark }), undefined);
});
