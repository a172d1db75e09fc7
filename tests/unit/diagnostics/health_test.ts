// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";

Deno.test("a fault is new only once, keeps its start time when its reason changes, and is gone after clearing", () => {
  let now = 1_000;
  const health = new Health(() => now);
  assert.deepEqual(
    health.report("storage", { code: "pool_full", reason: "no answer for 10 s", blocking: true }),
    true,
  );
  now = 2_000;
  assert.deepEqual(
    health.report("storage", { code: "pool_full", reason: "no answer for 11 s", blocking: true }),
    false,
  );
  health.report("defects", { code: "internal_error", reason: "1 unexpected error", severity: "info" });
  assert.deepEqual(health.conditions.map(({ code: _code, remedy: _remedy, ...rest }) => rest), [
    { reason: "no answer for 11 s", blocking: true, since: 1_000, severity: "critical" },
    { reason: "1 unexpected error", blocking: false, since: 2_000, severity: "info" },
  ]);
  assert.deepEqual(health.clear("storage"), true);
  assert.deepEqual(health.clear("storage"), false);
  assert.deepEqual(health.conditions.length, 1);
});
