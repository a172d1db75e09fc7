// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ceilSize, floorSize } from "../../../lib/model/sizes.ts";

Deno.test("sizes are rounded to three digits of their unit", () => {
  const sizes = [-5, 0.5, 1_023, 4_001, 102_400, 2 ** 20 + 1];
  assert.deepEqual(sizes.map(floorSize), ["0 MiB", "0 MiB", "1023 MiB", "3.9 GiB", "100 GiB", "1 TiB"]);
  assert.deepEqual(sizes.map(ceilSize), ["0 MiB", "1 MiB", "1023 MiB", "3.91 GiB", "100 GiB", "1.01 TiB"]);
});

Deno.test("a shortage of one MiB shows at any size", () => {
  for (let free = 0; free < 2 ** 32; free = Math.floor(free * 1.001) + 1) {
    assert.notEqual(ceilSize(free + 1), floorSize(free));
  }
});
