// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { inOrder, nameAt, nextName } from "../../../lib/model/storage/backup_order.ts";

const NOW = Date.parse("2026-01-01T12:00Z");
const HOUR_MS = 3_600_000;

Deno.test("backups keep their order whatever the clocks say, also after some are deleted", async () => {
  const step = fc.record({
    offsetMs: fc.oneof(fc.integer({ min: -2_000, max: 2_000 }), fc.integer({ min: -1e12, max: 1e12 })),
    aheadS: fc.constantFrom(0, 600, 601),
    deletes: fc.option(fc.nat(20)),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const made: { vm: string; name: string; follows?: readonly string[] }[] = [];
      for (const { offsetMs, aheadS, deletes } of steps) {
        const followed = made.flatMap(({ follows }) => follows ?? []);
        const next = nextName(made.map(({ name }) => name), NOW + offsetMs + 1_000 * aheadS, followed);
        made.push({ vm: "", ...next });
        assert.deepEqual(inOrder(made.toReversed(), ({ follows }) => follows), made);
        if (deletes !== null) made.splice(deletes, 1);
      }
    }),
    { seed: 1, numRuns: 300 },
  );
});

Deno.test("a name in the future does not move later names", () => {
  const future = nameAt(NOW + HOUR_MS);
  assert.deepEqual(nextName([future, nameAt(NOW)], NOW), { name: "20260101-120001", follows: [future] });
  assert.deepEqual(nextName([future], NOW + 2 * HOUR_MS), { name: "20260101-140000" });
});
