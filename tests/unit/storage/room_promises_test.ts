// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { poolBudgets } from "../../../lib/features/imports/server/plans/pool_budgets.ts";
import { fileOf } from "../../../lib/model/storage/snapshot_tree.ts";
import { mountOf, MOUNTS_FILE } from "../../../lib/posix/mounts.ts";
import type { Storage } from "../../../lib/storage/host/storage.ts";
import { run } from "../../support/run.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { numberedUuid } from "../../support/vm_info.ts";

/** A host whose pool has 100 MiB free, of which copies may take 80. */
function hostOf(shared: SharedStorage, n: number): Storage {
  const storage = shared.storage({ hostUuid: numberedUuid(n) });
  storage.room.freeMiB = () => Promise.resolve(100);
  return storage;
}

function copyOf(key: string, mib: number, written = () => 0) {
  return { key, mib, writtenMiB: () => Promise.resolve(written()) };
}

Deno.test("room that several hosts want at once goes to exactly one", async () => {
  await using shared = await SharedStorage.create();
  const hosts = [1, 2, 3].map((n) => hostOf(shared, n));
  for (let round = 0; round < 5; round++) {
    const results = await Promise.allSettled(
      [...hosts, ...hosts].map(({ room }, at) => room.promise("", copyOf(`copy ${at}`, 60))),
    );
    const won = results.filter((result) => result.status === "fulfilled");
    assert.equal(won.length, 1);
    for (const { reason } of results.filter((result) => result.status === "rejected")) {
      assert.match(reason.message, /100 MiB are free, of which running copies still need/);
    }
    await won[0]?.value[Symbol.asyncDispose]();
    for (const { room } of hosts) assert.equal(await room.spareMiB(), 80);
  }
});

Deno.test("a promise shrinks as its copy is written, and does not count against that copy", async () => {
  await using shared = await SharedStorage.create();
  const { room } = hostOf(shared, 1);
  let written = 0;
  await using _promise = await room.promise("", copyOf("a", 60, () => written));
  assert.deepEqual([await room.spareMiB(), await room.spareMiB("", "a")], [32, 80]);
  written = 50;
  assert.equal(await room.promises.promisedMiB("/vms/ds"), 10);
  assert.equal(await room.promises.promisedMiB("/vms/ds/other"), 0);
});

Deno.test("the promise of a killed process lapses, or ends with the next start on its host", async () => {
  await using shared = await SharedStorage.create();
  const other = hostOf(shared, 2).room;
  await using _killed = await hostOf(shared, 1).room.promise("", copyOf("a", 60));
  const note = shared.at(`/vms/ds/.virtxd/work/${numberedUuid(1)}.room`);
  const age = (seconds: number) => Deno.utime(note, new Date(), new Date(Date.now() - 1_000 * seconds));
  await age(61);
  assert.equal(await other.spareMiB(), 80);
  await age(30);
  assert.equal(await other.spareMiB(), 32);
  await hostOf(shared, 1).room.promises.recover();
  assert.equal(await other.spareMiB(), 80);
  await Deno.writeTextFile(note, "[{");
  assert.equal(await other.spareMiB(), 80, "a damaged note promises nothing");
});

Deno.test("a stream's room is its data and tables, and is free again when its disk is gone", async (t) => {
  await using shared = await SharedStorage.create();
  const storage = hostOf(shared, 1);
  const files = await storage.streamFiles();
  const bytes = 2 ** 31 + 512;
  const io = (format: string, path: string, ...commands: string[]) =>
    run("qemu-io", "-f", format, ...commands.flatMap((command) => ["-c", command]), shared.at(path));
  await run("truncate", "-s", String(bytes), shared.at("/vms/ds/base.raw"));
  await run("qemu-img", "create", "-f", "qcow2", shared.at("/vms/ds/base.qcow2"), String(bytes));
  await io("qcow2", "/vms/ds/base.qcow2", "write -z 0 1G");

  for (const format of ["raw", "qcow2"]) {
    await t.step(`over ${format}, whose zeros are skipped`, async () => {
      const base = `/vms/ds/base.${format}`;
      await io(format, base, "write -P 1 4k 4M", "write -P 2 1500M 512", "write -P 3 2G 512");
      const path = `/vms/ds/over-${format}.qcow2`;
      const stream = { id: crypto.randomUUID(), path, base, source: "test", origin: "", bandwidth: 1 };
      await Deno.writeTextFile(shared.at(path), "");
      await storage.qemuImg.createOverlay(shared.at(path), shared.at(base), bytes, false);
      await files.skipZeros(stream, shared.at(path), bytes);
      await run("qemu-img", "compare", "-F", format, shared.at(path), shared.at(base));
      const missing = (await Array.fromAsync(files.missing(stream, Infinity))).flat();
      assert.equal(missing.reduce((sum, { length }) => sum + length, 0), 66 * 2 ** 16 + 512);
      const map = JSON.parse(await run("qemu-img", "map", "--output=json", shared.at(path)));
      assert.deepEqual([map.find(({ start }: { start: number }) => start === 65 * 2 ** 16).depth], [0]);

      assert.equal(await files.completeMiB(stream), 5);
      await storage.streamPins.add(numberedUuid(9), stream, 5);
      const promised = () => hostOf(shared, 2).room.promises.promisedMiB("/vms/ds");
      assert.equal(await promised(), 5);
      await files.copy(stream, missing);
      assert.ok(await promised() <= 1);
      await storage.streamPins.add(numberedUuid(9), stream, 50);
      await Deno.remove(shared.at(path));
      assert.equal(await promised(), 0);
    });
  }
});

Deno.test("the disks of a migration keep their room until they are kept or removed", async () => {
  await using shared = await SharedStorage.create();
  const { arriving, pools, room } = hostOf(shared, 1);
  pools.isLocal = () => true;
  const diskOf = (name: string) => (
    { path: `/vms/ds/local/${name}.qcow2`, target: "vda", bytes: 2 ** 30, thick: false, neededMiB: 60 }
  );
  const [first, second] = [numberedUuid(5), numberedUuid(6)];
  await arriving.create(first, diskOf("a"));
  assert.match((await arriving.objections(second, [diskOf("b")])).join(), /running copies still need 60 MiB/);
  await assert.rejects(arriving.create(second, diskOf("b")), /running copies still need 60 MiB/);
  assert.deepEqual(await arriving.objections(first, [diskOf("a")]), [], "another attempt replaces the first");
  await arriving.remove(first, diskOf("a").path);
  await arriving.create(second, diskOf("b"));
  await arriving.keep(second, diskOf("b").path);
  assert.equal(await room.spareMiB(), 80);
});

/** Makes directories below /vms/ds look like bind mounts of its own file system, or like another one. */
async function mountPools(shared: SharedStorage, devices: Record<string, string | undefined>): Promise<void> {
  const { libc } = shared;
  const { readKernelFile } = libc;
  const own = mountOf(shared.root, libc.readKernelFile(MOUNTS_FILE))?.device;
  let lines = "";
  for (const [name, device = own] of Object.entries(devices)) {
    await Deno.mkdir(shared.at(`/vms/ds/${name}`));
    lines += `999 1 ${device} /${name} ${shared.at(`/vms/ds/${name}`)} rw - nfs4 filer:/${name} rw\n`;
  }
  libc.readKernelFile = (path) => readKernelFile.call(libc, path) + (path === MOUNTS_FILE ? lines : "");
}

Deno.test("datasets of one ZFS pool count each other's promises, unless a quota limits them", async () => {
  await using shared = await SharedStorage.create();
  const datasets = [
    { name: "a", source: "tank/vms/a", usedMiB: 10, freeMiB: 1_000 },
    { name: "b", source: "tank", usedMiB: 500, freeMiB: 999 },
    { name: "quota", source: "tank/quota", usedMiB: 910, freeMiB: 100 },
    { name: "apart", source: "tank2/a", usedMiB: 10, freeMiB: 1_000 },
  ].map((dataset) => ({ ...dataset, path: shared.at(`/vms/ds/${dataset.name}`) }));
  for (const { path } of datasets) await Deno.mkdir(path);
  const { libc } = shared;
  const mounts = libc.readKernelFile(MOUNTS_FILE) +
    datasets.map(({ path, source }, n) => `99${n} 1 0:999${n} / ${path} rw - zfs ${source} rw\n`).join("");
  const { readKernelFile } = libc;
  libc.readKernelFile = (path) => path === MOUNTS_FILE ? mounts : readKernelFile.call(libc, path);
  const { fileSystem } = libc;
  libc.fileSystem = async (at) => {
    const real = await fileSystem.call(libc, at);
    const { usedMiB = 0, freeMiB = 0 } = datasets.find(({ path }) => path === at) ?? {};
    return real && { ...real, capacity: (usedMiB + freeMiB) * 2 ** 20, available: freeMiB * 2 ** 20 };
  };
  const { room } = hostOf(shared, 1);
  await using _copy = await room.promise("a", copyOf("copy", 60));
  assert.deepEqual(await Array.fromAsync(datasets, ({ name }) => room.spareMiB(name)), [32, 32, 80, 80]);
  await assert.rejects(room.promise("b", copyOf("other", 60)), { code: "no_space" });
});

Deno.test("pools on one file system count each other's promises, on every host", async () => {
  await using shared = await SharedStorage.create();
  await mountPools(shared, { a: undefined, b: undefined, apart: "0:9999" });
  const [one, two] = [hostOf(shared, 1), hostOf(shared, 2)];
  const results = await Promise.allSettled(
    [one, two].flatMap(({ room }, host) =>
      ["", "a", "b"].map((pool) => room.promise(pool, copyOf(`copy ${host}`, 60)))
    ),
  );
  await using won = new AsyncDisposableStack();
  for (const result of results) if (result.status === "fulfilled") won.use(result.value);
  for (const { room } of [one, two]) {
    const spare = await Array.fromAsync(["", "a", "b", "apart"], (pool) => room.spareMiB(pool));
    assert.deepEqual(spare, [32, 32, 32, 80]);
  }
  await won.disposeAsync();

  await using _stage = await one.room.promise("a", copyOf("backup", 10));
  await using _target = await one.room.promise("b", copyOf("backup", 20));
  assert.equal(await two.room.promises.promisedMiB("/vms/ds/a"), 30);
  assert.equal(await one.room.promises.promisedMiB("/vms/ds/a", "backup"), 20);

  const names = ["/vms", "/vms/ds/a", "/vms/ds/apart", "rbd://vms"];
  const budgets = await poolBudgets(two, [...names.map((name) => ({ name, free: 100 })), {
    name: "/vms/ds/b",
  }]);
  assert.deepEqual([...budgets.values()].map(({ mib }) => mib), [70, 70, 100, 100], "for an import plan");
  assert.equal(budgets.get("/vms"), budgets.get("/vms/ds/a"));
});

Deno.test("the merge of a snapshot keeps the room by which its parent has still to grow", async () => {
  await using shared = await SharedStorage.create();
  const { layers, room } = hostOf(shared, 1);
  const disk = "/vms/ds/web.qcow2";
  const layer = fileOf({ disk, id: "0123abcd" });
  await run("qemu-img", "create", "-f", "qcow2", shared.at(disk), "64M");
  await run("qemu-img", "create", "-f", "qcow2", shared.at(layer), "64M");
  await run("qemu-io", "-t", "unsafe", "-c", "write 0 10M", shared.at(layer));
  await using _promise = await layers.promiseRoomToMerge([layer, disk]);
  assert.equal(await hostOf(shared, 2).room.promises.promisedMiB("/vms/ds"), 11);
  await layers.merge([layer, disk]);
  assert.ok(await room.promises.promisedMiB("/vms/ds") <= 1);
});

Deno.test("the merge of a reserved layer only needs room for what its parent lacks", async () => {
  await using shared = await SharedStorage.create();
  const { layers, room } = shared.storage();
  const subclusters = ["-o", "extended_l2=on,cluster_size=128k"];
  const parents = { "a.qcow2": [], "b.qcow2": subclusters, "c.raw": [] };
  for (const [name, options] of Object.entries(parents)) {
    const disk = `/vms/ds/${name}`;
    const format = name.slice(2);
    const layer = fileOf({ disk, id: "0123abcd" });
    await run("qemu-img", "create", "-f", format, ...options, shared.at(disk), "3G");
    await run("qemu-img", "create", "-f", "qcow2", ...subclusters, shared.at(layer), "3G");
    await run("qemu-io", "-f", format, "-t", "unsafe", "-c", "write 2047M 4M", shared.at(disk));
    await run("qemu-io", "-t", "unsafe", "-c", "write 2047M 3M", "-c", "write 2099204k 4k", shared.at(layer));
    assert.ok(await layers.reserve(layer, 20));
    assert.equal(await layers.length(layer), 20 << 20);
    room.freeMiB = () => Promise.resolve(0);
    await assert.rejects(layers.promiseRoomToMerge([layer, disk]), /needs up to 2\d MiB/);
    await (await layers.promiseRoomToMergeReserved([layer, disk]))[Symbol.asyncDispose]();
    await run("qemu-io", "-t", "unsafe", "-c", "write 2050M 3M", shared.at(layer));
    await assert.rejects(layers.promiseRoomToMergeReserved([layer, disk]), /needs up to 2 MiB/);
  }
});
