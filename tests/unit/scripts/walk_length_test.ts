// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { IS_LONG, sampleOf } from "../../support/walk_length.ts";

Deno.test("a sample has the asked size, keeps the order, and reaches every case with some seed", () => {
  const cases = [1, 2, 3, 4, 5, 6, 7];
  const samples = Array.from({ length: 50 }, (_, seed) => sampleOf(cases, 2, seed));
  for (const sample of samples) {
    assert.equal(sample.length, IS_LONG ? cases.length : 2);
    assert.deepEqual(sample, sample.toSorted());
  }
  assert.deepEqual(new Set(samples.flat()), new Set(cases));
});
