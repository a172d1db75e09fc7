// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { sparkline } from "../../../../lib/cli/output/sparkline.ts";

Deno.test("a sparkline shows gaps, the smallest use, and the peaks of what it has to shorten", () => {
  assert.equal(sparkline([0, 1, null, 50, 100, 900], { most: 100, width: 10 }), "▁▂ ▅██");
  assert.equal(sparkline([0, 0, 0, 0, 9, 0, 0, 0, 0, null], { most: 9, width: 3 }), "▁█▁");
  assert.equal(sparkline([0, 0], { most: 0, width: 5 }), "▁▁");
});
