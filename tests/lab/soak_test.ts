// SPDX-License-Identifier: GPL-2.0-or-later
/** The short form of tests/soak. */
import assert from "node:assert/strict";
import { SHORT_FORM } from "../soak/support/forms.ts";
import { runSoak } from "../soak/support/soak.ts";

Deno.test("two servers with all background work make right copies on time, and announce each fault", async () => {
  const violations = await runSoak(SHORT_FORM);
  assert.ok(violations.length === 0, violations.join("\n"));
});
