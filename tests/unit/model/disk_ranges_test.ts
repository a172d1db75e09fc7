// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Range, rangesOutside } from "../../../lib/model/storage/disk_ranges.ts";
import { seededRandom } from "../../support/virtual_time.ts";

Deno.test("rangesOutside leaves exactly the bytes that the others do not cover", () => {
  const random = seededRandom(1);
  const draw = (): Range[] => {
    const ranges: Range[] = [];
    for (let offset = Math.floor(5 * random()); offset < 60;) {
      const length = 1 + Math.floor(15 * random() ** 2);
      ranges.push({ offset, length });
      offset += length + Math.floor(6 * random());
    }
    return ranges;
  };
  const bytesOf = (ranges: readonly Range[]) =>
    ranges.flatMap(({ offset, length }) => Array.from({ length }, (_, index) => offset + index));
  for (let round = 0; round < 500; round++) {
    const ranges = draw();
    const others = draw();
    const covered = new Set(bytesOf(others));
    const result = rangesOutside(ranges, others);
    assert.deepEqual(bytesOf(result), bytesOf(ranges).filter((byte) => !covered.has(byte)));
    assert.ok(result.every(({ length }) => length > 0));
  }
});
