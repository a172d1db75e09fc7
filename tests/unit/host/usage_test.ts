// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { History } from "../../../lib/host/history.ts";
import { HostUsage } from "../../../lib/host/usage.ts";
import { NO_FIGURES } from "../../../lib/host/vm_figures.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { guestLoadOf } from "../../../lib/model/guest_usage.ts";
import { byFigure } from "../../../lib/model/usage.ts";
import { guestStats } from "../../support/guest_stats.ts";

const using = (cpu: number) => byFigure((_, at) => cpu + at);
const at = (nowS: number) => ({ nowMs: nowS * 1000, ts: 1e12 + nowS * 1000, intervalMs: 15_000 });

Deno.test("a history keeps the last hour, however long it runs", () => {
  const history = new History();
  for (let n = 0; n < 1_000; n++) history.add(n * 15_000, using(n));
  const { ts, cpu, sent } = history.samples(at(999 * 15));
  assert.deepEqual(
    [ts.length, ts.at(-1), cpu[0], cpu.at(-1), sent.at(-1)],
    [240, 1e12 + 999 * 15_000, 760, 999, 1004],
  );
  assert.deepEqual(history.latestCpu(3), [997, 998, 999]);
  assert.deepEqual(history.samples(at(999 * 15 + 3_590)).cpu, [999]);
});

Deno.test("samples that are close are averaged, and a pause is a gap", () => {
  const history = new History();
  for (const [s, cpu] of [[0, 10], [5, 20], [10, 60], [15, 7], [100, 8]] as const) {
    history.add(s * 1000, using(cpu));
  }
  const { ts, cpu } = history.samples(at(100));
  assert.deepEqual([ts.map((ts) => (ts - 1e12) / 1000), cpu], [[0, 15, 30, 100], [30, 7, null, 8]]);
});

Deno.test("the rates of disks survive a busy QEMU and a new start, and a VM that leaves is forgotten", () => {
  const usage = new HostUsage(Date.now, 15_000);
  let runstate: Runstate | undefined = Runstate.running;
  const take = (s: number, kib: number | "busy") => {
    const stats = kib === "busy" ? { ...guestStats("vm", 0), block: [] } : guestStats("vm", kib * 1024);
    const domain = () => runstate === undefined ? undefined : { runstate, stats: NO_FIGURES };
    usage.take({ atMs: s * 1000, host: { cpu: 1, memory: 2 }, stats: [stats], domain });
    const { host, items } = usage.figures();
    assert.equal(host.read, items[0]?.read ?? 0);
    return items[0]?.read;
  };
  // Each of its two disks has read that much.
  assert.deepEqual(
    [take(0, 900), take(15, 1_200), take(30, "busy"), take(45, 1_800), take(60, 5)],
    [0, 40, 0, 40, 0],
  );
  runstate = Runstate.poweroff;
  assert.equal(take(75, 0), undefined);
  assert.deepEqual(usage.samples("vm").read, [40, 0, 40, 0]);
  runstate = undefined;
  take(90, 0);
  assert.deepEqual(usage.samples("vm").read, []);
});

Deno.test("IOPS and latency come from the counters, and are unknown where those tell nothing", () => {
  const usage = new HostUsage(Date.now, 15_000);
  const take = (s: number, requests: number) => {
    const domain = () => ({ runstate: Runstate.running, stats: NO_FIGURES });
    usage.take({
      atMs: s * 1000,
      host: { cpu: 1, memory: 2 },
      stats: [guestStats("vm", requests * 4096)],
      domain,
    });
    const { readiops, writelatency, guestmemory } = usage.figures().items[0] ?? {};
    return [readiops, writelatency, guestmemory];
  };
  take(0, 1_000);
  // Two disks, and 7 ns for each byte.
  assert.deepEqual(take(15, 2_500), [200, 0.029, 512]);
  assert.deepEqual(take(30, 2_500), [0, undefined, 512]);
  assert.deepEqual(take(45, 3), [0, undefined, 512]); // a new QEMU
  assert.deepEqual(usage.samples("vm").readlatency, [0.029, null, null]);
  assert.equal(usage.samples().readiops, undefined);
});

Deno.test("an average weights latency by requests, and memory by reports", () => {
  const history = new History();
  history.add(0, using(0), guestLoadOf([[99, 0, 99, 0]], 300));
  history.add(5_000, using(0), guestLoadOf([[1, 0, 101, 0]], undefined));
  history.add(15_000, using(0), guestLoadOf([], undefined));
  const { readiops, readlatency, guestmemory } = history.samples(at(15));
  assert.deepEqual([readiops, readlatency, guestmemory], [[50, 0], [2, null], [300, null]]);
});
