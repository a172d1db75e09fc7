// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type Point, withPoint } from "../../../../lib/features/replication/model/points.ts";
import { KEEP_MAX } from "../../../../lib/features/replication/model/settings.ts";
import { keptPoints, keptUntil } from "../../../../lib/features/replication/model/trash.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Its content is the time at which it has arrived. The source claims that it is ancient. */
function pointAt(now: number): Point {
  return { id: String(now), taken: 1, disks: [], state: { xml: String(now) } };
}

Deno.test("withPoint keeps a point from before any cycle for the days of the trash, in bounded layers", async () => {
  const cycle = fc.record({ hours: fc.integer({ min: 1, max: 60 }), keep: fc.nat(KEEP_MAX) });
  const cycles = fc.array(cycle, { minLength: 2, maxLength: 120, size: "max" });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 40 }), cycles, (days, cycles) => {
      const intervalMs = Math.max(1, days / 7) * DAY_MS;
      const arrivals: number[] = [];
      let points: readonly Point[] = [];
      let now = 0;
      for (const { hours, keep } of cycles) {
        now += hours * HOUR_MS;
        arrivals.push(now);
        points = keptPoints(points, keep, { days, now });
        points = withPoint({ points }, pointAt(now), keep, { days, now }).points;
        assert.ok(points.length <= KEEP_MAX + 1);
        assert.equal(points.at(-1)?.id, String(now));
        for (const attack of arrivals.slice(1).filter((time) => now - time <= days * DAY_MS)) {
          const oldest = arrivals.findLast((time) => time <= attack - intervalMs) ?? 0;
          assert.ok(points.some(({ id }) => Number(id) < attack && Number(id) >= oldest));
        }
      }
    }),
    { seed: 1, numRuns: 200 },
  );
});

Deno.test("keptPoints releases a held point after its time, or when the trash is turned off", () => {
  const points = [{ ...pointAt(0), heldAt: DAY_MS }, pointAt(DAY_MS)];
  const countAt = (days: number, now: number): number => keptPoints(points, 0, { days, now }).length;
  assert.deepEqual([countAt(3, 5 * DAY_MS - 1), countAt(3, 5 * DAY_MS), countAt(0, DAY_MS)], [2, 1, 1]);
});

Deno.test("keptUntil follows the remote's setting, and never ends without the remote", () => {
  const ends = [{ trashDays: 2 }, {}, undefined].map((remote) => keptUntil(5, remote));
  assert.deepEqual(ends, [5 + 2 * DAY_MS, 5, Infinity]);
});
