// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ClockComparison } from "../../../../lib/cluster/watch/clock_comparison.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { Metrics } from "../../../../lib/diagnostics/metrics.ts";
import { ClusterSim, type SimHost } from "../../../support/cluster_sim.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const NOW = Date.UTC(2026, 0, 1);
const OTHER = { uuid: numberedUuid(2), name: "virt2" };

/** The faults about clocks, without the advice. None of them may make a host unready. */
function faults({ conditions }: Health): readonly string[] {
  const found = conditions.filter(({ reason }) => reason.startsWith("the clock"));
  assert.ok(found.every(({ blocking }) => !blocking));
  return found.map(({ reason }) => reason.replace(/^the clock of (.*) this host's: .*/, "$1")).sort();
}

function comparing() {
  const [health, metrics] = [new Health(), new Metrics()];
  const lines: string[] = [];
  const note = (message: string) => void lines.push(message);
  const comparison = new ClockComparison({
    health,
    metrics,
    log: { ...silentLogger, warn: note, info: note },
  });
  /** Compares an answer. Its times count from the question. */
  const answer = (told: number, answered: number) => {
    comparison.compare(OTHER, { asked: NOW, told: NOW + told, answered: NOW + answered });
    return faults(health);
  };
  const figure = () => /^virtxd_clock_difference_seconds\{host="virt2"\} (.*)$/m.exec(metrics.text())?.[1];
  return { comparison, health, lines, answer, figure };
}

Deno.test("a clock that differs by more than 5 s is a fault, a figure and one line of the log", () => {
  const { comparison, health, lines, answer, figure } = comparing();
  assert.deepEqual([answer(1, 2), figure()], [[], "0"]);
  assert.deepEqual([answer(4_902, 2), figure()], [[], "4.9"]);
  assert.deepEqual([answer(5_102, 2), figure()], [["virt2 is 6 s ahead of"], "5.1"]);
  assert.deepEqual([answer(-60_000, 2), figure()], [["virt2 is 60 s behind"], "-60"]);
  assert.deepEqual([answer(-4_000, 2), figure()], [[], "-4"]);
  assert.deepEqual(lines, ["the clock of another host differs", "the clock of another host agrees again"]);
  answer(60_000, 2);
  comparison.forget(OTHER.uuid);
  assert.deepEqual([faults(health), figure()], [[], undefined]);
});

Deno.test("a slow answer neither raises the alarm nor ends it", () => {
  const { answer, figure } = comparing();
  for (const told of [0, 30_000, 60_000]) assert.deepEqual(answer(told, 60_000), []);
  assert.deepEqual(answer(0, -60_000), [], "this host's clock was set back, and is right now");
  assert.deepEqual(answer(10_002, 2), ["virt2 is 10 s ahead of"]);
  assert.deepEqual([answer(10_000, 60_000), figure()], [["virt2 is 10 s ahead of"], "10"]);
});

Deno.test("hosts notice a wrong clock by themselves, until it is set or its host is away", async () => {
  using sim = new ClusterSim({ hosts: 3, vmsPerHost: 0 });
  await sim.start();
  const [, , wrong] = sim.hosts;
  assert.ok(wrong);
  const later = async (hosts: readonly SimHost[] = sim.hosts) => {
    await sim.time.pass(15_000);
    return hosts.map(({ health }) => faults(health).join(", "));
  };
  assert.deepEqual(await later(), ["", "", ""]);
  wrong.skewMs = 7_500;
  const ahead = "virt3 is 8 s ahead of";
  assert.deepEqual(await later(), [ahead, ahead, "virt1 is 8 s behind, virt2 is 8 s behind"]);
  wrong.skewMs = 0;
  assert.deepEqual(await later(), ["", "", ""]);
  wrong.skewMs = 7_500;
  assert.deepEqual(await later(sim.hosts.slice(0, 2)), [ahead, ahead]);
  wrong.stop();
  assert.deepEqual(await later(sim.hosts.slice(0, 2)), ["", ""]);
});
