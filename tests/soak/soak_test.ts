// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { fullForm } from "./support/forms.ts";
import { runSoak } from "./support/soak.ts";

const MINUTES = Number(Deno.env.get("VIRTX_TEST_SOAK_MINUTES") ?? 45);
const FAULTS = new RegExp(Deno.env.get("VIRTX_TEST_CASES") ?? "");

Deno.test("two sites that are left alone make right copies on time, and announce each fault", async () => {
  const violations = await runSoak(fullForm(MINUTES, FAULTS));
  assert.ok(violations.length === 0, violations.join("\n"));
});
