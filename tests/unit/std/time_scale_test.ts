// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TimeScale } from "../../../lib/std/time_scale.ts";
import { systemTimers } from "../../../lib/std/timers.ts";

Deno.test("at real time, periods and timers stay as they are", () => {
  const scale = new TimeScale(1);
  assert.equal(scale.timers, systemTimers);
  for (const ms of [1_000, 15_000, 300_000]) assert.equal(scale.period(ms), ms);
});

Deno.test("scaled periods are whole seconds, and at least one", () => {
  const scale = new TimeScale(0.2);
  assert.deepEqual([1_000, 2_000, 8_000, 60_000].map((ms) => scale.period(ms)), [
    1_000,
    1_000,
    2_000,
    12_000,
  ]);
});

Deno.test("scaled timers run an hour's wait at once, and their clock agrees", async () => {
  const { timers } = new TimeScale(1e-5);
  const began = timers.now();
  await new Promise<void>((resolve) => timers.after(3_600_000, resolve));
  assert.ok(timers.now() - began > 3_000_000);
});

Deno.test("a factor that would stop or slow the polling is refused", () => {
  for (const factor of [0, -1, 2, NaN]) assert.throws(() => new TimeScale(factor), /above 0 and at most 1/);
});
