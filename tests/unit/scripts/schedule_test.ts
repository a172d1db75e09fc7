// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Pace } from "../../../scripts/test/pace.ts";
import type { Part } from "../../../scripts/test/parts.ts";
import { runPool } from "../../../scripts/test/pool.ts";
import { expectedSeconds, inStartOrder, nextPart } from "../../../scripts/test/schedule.ts";

const IDLE = { cores: 2, runnable: 0, freeBytes: 16 * 2 ** 30 };

function part(name: string, wall: number, cpu: number, more: Partial<Part> = {}): Part {
  return { name, files: [], duration: { wall, cpu }, needs: [], isLab: false, ...more };
}

const lab = (name: string, wall: number, cpu: number, more: Partial<Part> = {}) =>
  part(name, wall, cpu, { isLab: true, needs: ["build"], ...more });

const BUILD = part("build", 20, 25, { command: [] });
const SUITE = [
  ...Array.from({ length: 30 }, (_, n) => part(`unit ${n}`, 2 + n, 1 + n * 0.7)),
  ...Array.from({ length: 50 }, (_, n) => lab(`lab ${n}`, 15 + n * 2, 6 + n * 0.5)),
  ...Array.from({ length: 4 }, (_, n) => lab(`waiting ${n}`, 250, 20)),
  part("check", 70, 80, { command: [] }),
  BUILD,
];

/** Plays a run on two cores that all threads share fairly with some busy loops. */
function simulate(parts: readonly Part[], busyLoops = 0) {
  const tick = 0.25;
  const starts: { part: Part; at: number; beside: Part[] }[] = [];
  let waiting = inStartOrder(parts);
  let running: { part: Part; seconds: number; done: number }[] = [];
  let runnable = busyLoops;
  let labSeconds = 0;
  let now = 0;
  for (; waiting.length + running.length > 0; now += tick) {
    const next = nextPart(waiting, running, { ...IDLE, runnable });
    if (next) {
      starts.push({ part: next, at: now, beside: running.map(({ part }) => part) });
      running.push({ part: next, seconds: 0, done: 0 });
      waiting = waiting.filter((part) => part !== next);
    }
    assert.ok(running.length > 0, "nothing runs");
    const demand = running.reduce((sum, { part }) => sum + part.duration.cpu / part.duration.wall, busyLoops);
    const slowdown = Math.max(1, demand / IDLE.cores);
    runnable += (demand * slowdown - runnable) * tick / 3;
    labSeconds += running.filter(({ part }) => part.isLab).length * tick;
    running = running.map((one) => ({
      ...one,
      seconds: one.seconds + tick,
      done: one.done + tick / slowdown,
    }))
      .filter(({ part, done }) => done < part.duration.wall);
  }
  return { starts, seconds: now, labsAtOnce: labSeconds / now };
}

Deno.test("an idle machine is kept full, and the run takes about the expected time", () => {
  const { starts, seconds } = simulate(SUITE);
  assert.equal(new Set(starts.map(({ part }) => part)).size, SUITE.length);
  assert.ok(Math.abs(seconds / expectedSeconds(SUITE, 2) - 1) < 0.15, `${seconds} s`);
  assert.deepEqual(starts.slice(0, 2).map(({ part }) => part.name), ["build", "check"]);
});

Deno.test("labs start after the build, longest first, and never in the same instant", () => {
  const labs = simulate(SUITE).starts.filter(({ part }) => part.isLab);
  assert.ok(labs.every(({ beside }) => !beside.includes(BUILD)));
  for (const [n, { part, at }] of labs.slice(1).entries()) {
    assert.ok(at - (labs[n]?.at ?? NaN) >= 2 && part.duration.wall <= (labs[n]?.part.duration.wall ?? NaN));
  }
});

Deno.test("unit tests that need no build run during it", () => {
  const { starts } = simulate([lab("lab", 60, 10), part("unit", 5, 4), BUILD]);
  assert.deepEqual(starts.map(({ part, beside }) => [part.name, beside.length]), [
    ["build", 0],
    ["unit", 1],
    ["lab", 0],
  ]);
});

Deno.test("the busier the machine, the fewer labs run at once, but all of them do", () => {
  const [idle = 0, busy = 0, swamped = 0] = [0, 2, 20].map((loops) => simulate(SUITE, loops).labsAtOnce);
  assert.ok(idle > 1.5 * busy && busy > swamped && swamped >= 1, `${idle}, ${busy}, ${swamped}`);
});

Deno.test("without free memory, parts run one at a time", () => {
  const load = { ...IDLE, freeBytes: 2 ** 28 };
  const unit = part("unit", 10, 1);
  assert.equal(nextPart([unit], [], load), unit);
  assert.equal(nextPart([unit], [{ part: part("other", 10, 1), seconds: 9 }], load), undefined);
});

Deno.test("a part that must be alone is, and only one part installs at a time", () => {
  const alone = lab("alone", 500, 10, { exclusive: "alone" });
  const installing = [1, 2, 3].map((n) => lab(`installing ${n}`, 100, 10, { exclusive: "installing" }));
  const { starts } = simulate([alone, ...installing, ...SUITE]);
  assert.deepEqual(starts.at(-1)?.part, alone);
  assert.deepEqual(starts.at(-1)?.beside, []);
  assert.equal(nextPart(SUITE, [{ part: alone, seconds: 99 }], IDLE), undefined);
  for (const { part, beside } of starts) {
    assert.ok([part, ...beside].filter((one) => installing.includes(one)).length <= 1);
  }
});

Deno.test("if the build fails, the pool runs only what does not need it", async () => {
  const ran: string[] = [];
  const needy = lab("lab", 9, 1);
  const blocked = await runPool([needy, part("unit", 1, 1), BUILD], () => IDLE, (part) => {
    ran.push(part.name);
    return Promise.resolve(part !== BUILD);
  });
  assert.deepEqual([ran, blocked], [["build", "unit"], [needy]]);
});

Deno.test("a slow run corrects its expected time once, and a run on time never", () => {
  const parts = Array.from({ length: 100 }, (_, n) => part(`unit ${n}`, 20, 18));
  const revisions = (secondsPerPart: number) => {
    const pace = new Pace(parts, 2);
    return parts.flatMap((_, n) => {
      const ended = parts.slice(0, n + 1);
      const seconds = pace.revise(ended, ended.length * secondsPerPart);
      return seconds === undefined ? [] : [{ ended: ended.length, seconds: Math.round(seconds) }];
    });
  };
  assert.equal(expectedSeconds(parts, 2), 1000);
  assert.deepEqual(revisions(5), []);
  assert.deepEqual(revisions(12), []);
  assert.deepEqual(revisions(24), [{ ended: 34, seconds: 2400 }]);
});

Deno.test("a run that is nearly over does not correct its expected time", () => {
  const parts = [part("long", 100, 100), part("short", 1, 1)];
  assert.equal(new Pace(parts, 2).revise(parts.slice(0, 1), 500), undefined);
});
