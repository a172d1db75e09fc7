// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { HistoryRange } from "../../../../lib/model/history.ts";
import { HistoryHost } from "../../../support/history_host.ts";
import { TempDir } from "../../../support/temp_dir.ts";

const DIRECTORY = ".virtxd/history";
const OWN = ["host.a", "cluster", "pool.a"];
const at = (hour: number, minute = 0) => ({ now: Date.UTC(2026, 5, 1, hour, minute) });

async function stored(root: TempDir, time: { now: number }, key: string, range: HistoryRange = "hour") {
  const { rows } = await new HistoryHost(root.path, time).recorder.series(key, range);
  return rows.flatMap((row) => row?.[0] ?? []);
}

Deno.test("100 VMs take at most 20 writes a minute and 200 kB each, also across midnight", async () => {
  await using root = await TempDir.create();
  const host = new HistoryHost(root.path, at(23, 35));
  const vms = Array.from({ length: 100 }, (_, n) => `vm.${n}`);
  await host.run(12, [...OWN, ...vms]);
  const first = host.writes.length;
  await host.run(12, [...OWN, ...vms]);
  const bytes = host.writes.slice(first).reduce((sum, write) => sum + write.bytes, 0);
  assert.ok(bytes > 0 && bytes / 12 < 5_000, `${bytes} bytes in 12 minutes`);
  await host.run(8, [...OWN, ...vms]);
  await host.run(7, OWN); // all of them leave at once
  assert.ok(host.busiestMinute <= 20, `${host.busiestMinute} writes`);
  for (const vm of vms) {
    assert.ok((await Deno.stat(root.at(`${DIRECTORY}/${vm}`))).size <= 200_000);
    assert.equal(host.recorder.has(vm), false);
  }
  assert.equal((await stored(root, host.time, "vm.99")).length, 32);
  assert.deepEqual(await stored(root, host.time, "vm.0", "year"), [1, 1]);
});

Deno.test("a host without guests writes each of its files every 15 minutes", async () => {
  await using root = await TempDir.create();
  const host = new HistoryHost(root.path, at(10));
  await host.run(16, OWN);
  host.writes.length = 0;
  await host.run(60, OWN);
  assert.equal(host.writes.length, 4 * OWN.length);
});

Deno.test("the next host goes on with a VM's history, and a power failure loses one batch", async () => {
  await using root = await TempDir.create();
  const time = at(10);
  const [source, target, third] = [1, 2, 3].map(() => new HistoryHost(root.path, time));
  assert.ok(source && target && third);
  await source.run(7, ["vm.a"], 1);
  await source.run(0.25, []);
  await target.run(7.75, ["vm.a"], 2);
  await third.run(2, ["vm.a"], 3);
  const { rows } = await third.recorder.series("vm.a", "hour");
  assert.equal(rows.slice(-18, -1).map((row) => row?.[0] ?? "-").join(""), "111111122222---33");
});

Deno.test("sampling goes on while the storage hangs, and the backlog is bounded", async () => {
  await using root = await TempDir.create();
  const host = new HistoryHost(root.path, at(10));
  const sample = (minutes: number) => {
    for (let n = 0; n < minutes; n++, host.time.now += 60_000) host.recorder.record(new Map([["vm.a", [1]]]));
  };
  const hung = Promise.withResolvers<void>();
  host.beforeCall = () => hung.promise;
  sample(10);
  const flush = host.recorder.flush();
  sample(290);
  hung.reject(new VirtxError("storage_unavailable", "it hangs"));
  await assert.rejects(flush, /it hangs/);
  host.beforeCall = () => Promise.resolve();
  await host.recorder.flushAll();
  assert.equal((await stored(root, host.time, "vm.a", "day")).length, 120 / 5);
});

Deno.test("a foreign file costs only its own data, and that of a later version stays", async () => {
  await using root = await TempDir.create();
  const file = (key: string) => root.at(`${DIRECTORY}/${key}`);
  await Deno.mkdir(file("vm.directory/below"), { recursive: true });
  await Deno.writeTextFile(file("vm.text"), "not a history");
  await Deno.writeFile(file("vm.huge"), new Uint8Array(2 << 20));
  await Deno.writeTextFile(root.at("elsewhere"), "precious");
  await Deno.symlink(root.at("elsewhere"), file("vm.link"));
  await Deno.writeTextFile(file("vm.later"), "virtxd history \x02 and more");
  const host = new HistoryHost(root.path, at(10));
  const keys = [...readdirSync(root.at(DIRECTORY)), "vm.removed"];
  await host.run(6, keys);
  await Deno.remove(file("vm.removed"));
  await host.run(5, keys);
  for (const key of ["vm.text", "vm.huge", "vm.link"]) {
    assert.equal((await stored(root, host.time, key)).length, 10, key);
  }
  assert.equal((await stored(root, host.time, "vm.removed")).length, 5);
  assert.equal(await Deno.readTextFile(root.at("elsewhere")), "precious");
  assert.equal(await Deno.readTextFile(file("vm.later")), "virtxd history \x02 and more");
});

Deno.test("the second files of 100 VMs share the budget of writes, and lose no minute", async () => {
  await using root = await TempDir.create();
  const host = new HistoryHost(root.path, at(10));
  const keys = Array.from({ length: 100 }, (_, n) => [`vm.${n}`, `vm.guest.${n}`]).flat();
  await host.run(58, keys);
  assert.ok(host.busiestMinute <= 20, `${host.busiestMinute} writes`);
  assert.ok((await stored(root, host.time, "vm.99")).length >= 48);
  assert.ok((await stored(root, host.time, "vm.guest.0")).length >= 30);
  const { rows } = await host.recorder.series("vm.guest.0", "hour");
  assert.equal(rows.filter(Boolean).length, 58);
});
