// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { nextRun } from "../../../lib/model/storage/calendar.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { type Keep, retained } from "../../../lib/model/storage/retention.ts";

const HOUR_MS = 3_600_000, short = (ms: number): string => new Date(ms).toISOString().slice(5, 16);

function runs(schedule: string, from: string, timezone = "Europe/Berlin"): string {
  let at = Date.parse(from);
  return [1, 2, 3].map(() => short(at = nextRun({ schedule, timezone }, at))).join(" ");
}

Deno.test("a nightly job runs once on the days when daylight saving begins and ends", () => {
  assert.equal(runs("02:30", "2026-03-28"), "03-28T01:30 03-29T01:30 03-30T00:30");
  assert.equal(runs("02:30", "2026-03-29T01:10Z"), "03-29T01:30 03-30T00:30 03-31T00:30");
  assert.equal(runs("02:30", "2026-10-24"), "10-24T00:30 10-25T00:30 10-26T01:30");
  assert.equal(runs("02:30", "2026-10-25T01:10Z"), "10-26T01:30 10-27T01:30 10-28T01:30");
  assert.equal(runs("0:00", "2026-09-05", "America/Santiago"), "09-05T04:00 09-06T04:00 09-07T03:00");
  assert.equal(runs("mon-fri 21:00", "2026-01-01"), "01-01T20:00 01-02T20:00 01-05T20:00");
  assert.equal(runs("Sat,Sun 9:05", "2026-01-01", "UTC"), "01-03T09:05 01-04T09:05 01-10T09:05");
  assert.equal(runs("0 */6 * * *", "2026-01-01", "Asia/Kolkata"), "01-01T00:30 01-01T06:30 01-01T12:30");
});

Deno.test("a schedule has a later run, or is refused by name", async () => {
  for (
    const schedule of ["", "daily", "24:00", "xyz 1:00", "0 0 30 2 *", "* * * * * *", "2030-01-01T00:00:00"]
  ) {
    assert.throws(() => runs(schedule, "2026-01-01"), /Invalid schedule/, schedule);
  }
  const field = fc.constantFrom(
    "*",
    "*",
    "*",
    "*",
    "1",
    "2",
    "*/5",
    "1-3",
    "0",
    "31",
    "mon",
    "*/0",
    "L",
    "-",
  );
  const fields = fc.array(field, { minLength: 5, maxLength: 5 }).map((all) => all.join(" "));
  await fc.assert(
    fc.property(fc.oneof(fields, fc.string()), fc.nat(9_000), (schedule, hours) => {
      const after = Date.parse("2026-01-01") + hours * HOUR_MS;
      try {
        return nextRun({ schedule, timezone: "Australia/Lord_Howe" }, after) > after;
      } catch (error) {
        return error instanceof VirtxError && error.kind === "invalid";
      }
    }),
    { seed: 1, numRuns: 200 },
  );
});

Deno.test("retention keeps the latest backup of each local day, week, month and year", () => {
  const all = Array.from(
    { length: 90 },
    (_, n) => ({ taken: Date.parse("2025-11-23T11:30Z") + 12 * n * HOUR_MS }),
  );
  const kept = (keep: Keep, zone?: string): string =>
    [...retained(all, keep, zone)].map(({ taken }) => short(taken)).join(" ");
  assert.equal(kept({ last: 2, daily: 1, weekly: 0 }), "01-06T11:30 01-06T23:30");
  assert.equal(kept({ daily: 2 }), "01-05T23:30 01-06T23:30");
  assert.equal(kept({ weekly: 3 }), "12-28T23:30 01-04T23:30 01-06T23:30");
  assert.equal(kept({ monthly: 9 }), "11-30T23:30 12-31T23:30 01-06T23:30");
  assert.equal(kept({ yearly: 2 }, "Europe/Berlin"), "12-31T11:30 01-06T23:30");
  assert.equal(retained(all, { last: 0 }).size, all.length);

  const keep = { last: 3, daily: 4, weekly: 3, monthly: 2 };
  const stepwise = all.reduce<typeof all>(
    (left, next) => [...retained([...left, next], keep)].sort((a, b) => a.taken - b.taken),
    [],
  );
  assert.deepEqual(new Set(stepwise), retained(all, keep));
});
