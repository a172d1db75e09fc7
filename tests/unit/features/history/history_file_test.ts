// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { forecastOf } from "../../../../lib/features/history/model/forecast.ts";
import {
  COMPACT_LAYOUT,
  fileBytes,
  HistoryFile,
} from "../../../../lib/features/history/model/history_file.ts";
import { DAY_MS, HISTORY_RANGES } from "../../../../lib/model/history.ts";
import { pastHistory } from "../../../support/past_history.ts";
import { seededRandom } from "../../../support/virtual_time.ts";

const DAY = 1_440;
const START = 20_000 * DAY;

const firsts = (file: HistoryFile, range: (typeof HISTORY_RANGES)[number], now: number) =>
  file.series(range, now).rows.map((row) => row?.[0]);

Deno.test("each range has the averages of its time, and a year wraps around", () => {
  let file = new HistoryFile();
  for (let day = 0; day < 400; day++) {
    const points = [0, 1, 720].map((at) => ({
      minute: START + day * DAY + at,
      values: [day + (at ? 0 : 3)],
    }));
    file.add(points, START + day * DAY + 720);
    if (day % 50 === 0) file = new HistoryFile(file.encode());
  }
  const now = START + 399 * DAY + 720;
  assert.deepEqual(firsts(file, "year", now), Array.from({ length: 366 }, (_, at) => 34 + at + 1));
  assert.deepEqual(firsts(file, "month", now).filter(Boolean).slice(-2), [400.5, 399]);
  assert.equal(firsts(file, "month", now).filter(Boolean).length, 62);
  assert.equal(firsts(file, "week", now).filter(Boolean).length, 14);
  assert.deepEqual(firsts(file, "day", now).filter(Boolean), [400.5, 399]);
  assert.deepEqual(firsts(file, "hour", now).filter(Boolean), [399]);
  assert.ok(file.encode().length <= 200_000);
});

Deno.test("yesterday's averages stay whole while today overwrites its minutes", () => {
  const file = new HistoryFile();
  const minutes = (from: number, count: number, value: (at: number) => number) =>
    Array.from({ length: count }, (_, at) => ({ minute: from + at, values: [value(at)] }));
  file.add(minutes(START, DAY, (at) => at % 30 < 15 ? 0 : 10), START + DAY);
  file.add(minutes(START + DAY, 15, () => 100), START + DAY + 15);
  assert.deepEqual(firsts(file, "year", START + DAY + 15).slice(-2), [5, 100]);
  assert.equal(firsts(file, "week", START + DAY + 15).at(-49), 5);
});

Deno.test("a clock that was ahead blocks nothing once it is right again", () => {
  const file = new HistoryFile();
  const future = START + 366 * 31 * DAY;
  file.add([{ minute: future, values: [9] }], future);
  file.add([{ minute: START, values: [1] }], START);
  for (const range of HISTORY_RANGES) assert.deepEqual(firsts(file, range, START).filter(Boolean), [1]);
});

Deno.test("damage costs the slots that it hits, and invents no value", () => {
  const whole = pastHistory(40, () => [7, 7, 7, 7, 7, 7]);
  const now = Math.floor(Date.now() / 60_000);
  const random = seededRandom(1);
  const below = (most: number) => Math.floor(random() * most);
  for (let round = 0; round < 20; round++) {
    const damaged = whole.slice(0, round % 4 === 0 ? fileBytes() - below(100) : fileBytes());
    const from = 32 + below(fileBytes() - 4_300);
    for (let at = from; at < from + 4_096; at++) if (random() < 0.1) damaged[at] = below(256);
    const file = new HistoryFile(damaged);
    file.add([], now);
    const month = file.series("month", now).rows.filter((row) => row !== undefined);
    assert.ok(month.length > 330, `${month.length}`);
    for (const range of HISTORY_RANGES) {
      assert.ok(file.series(range, now).rows.every((row) => row?.every((value) => value === 7) ?? true));
    }
  }
  const noise = new HistoryFile(Uint8Array.from({ length: fileBytes() }, () => below(256)));
  assert.deepEqual(firsts(noise, "year", now).filter(Boolean), []);
});

Deno.test("a forecast follows steady growth, and ignores a jump and the daily cycle", () => {
  const now = Date.now();
  const forecast = (days: number, used: (daysAgo: number) => number) =>
    forecastOf(
      new HistoryFile(pastHistory(days, (ago) => [used(ago), 100_000])).series(
        "week",
        Math.floor(now / 60_000),
      ),
      now,
    );
  const steady = forecast(7, (ago) => 90_000 - 1_000 * ago);
  assert.equal(steady?.growth, 1_000);
  assert.equal(Math.round(((steady?.full ?? 0) - now) / DAY_MS), 10);
  assert.deepEqual(forecast(7, (ago) => ago < 3 ? 90_000 : 10_000), { growth: 0 });
  assert.deepEqual(forecast(7, (ago) => ago % 1 < 0.5 ? 90_000 : 10_000), { growth: 0 });
  assert.deepEqual(forecast(7, (ago) => 50_000 + 500 * ago), { growth: -500 });
  assert.deepEqual(forecast(7, (ago) => 1_000 - 10 * ago), { growth: 10 });
  assert.equal(forecast(2, (ago) => 90_000 - 1_000 * ago), undefined);
});

Deno.test("the compact layout shows the same ranges, and keeps a VM's two files below 200 kB", () => {
  const now = 30_000_000;
  const points = Array.from({ length: 35 * 48 }, (_, at) => ({ minute: now - 30 * at, values: [at % 97] }))
    .reverse();
  const [standard, compact] = [undefined, COMPACT_LAYOUT].map((layout) => {
    const file = new HistoryFile(undefined, layout);
    file.add(points, now);
    const read = new HistoryFile(file.encode(), layout);
    return (["hour", "day", "week", "month", "year"] as const).map((range) => read.series(range, now));
  });
  assert.deepEqual(compact, standard);
  assert.ok(fileBytes() + fileBytes(COMPACT_LAYOUT) <= 200_000);
});
