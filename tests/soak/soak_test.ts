// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { IS_LONG, walkLength } from "../support/walk_length.ts";
import { fullForm } from "./support/forms.ts";
import { runSoak } from "./support/soak.ts";

const MINUTES = walkLength("VIRTX_TEST_SOAK_MINUTES", { short: 5, long: 45 });
/** These take a VM or its host away from work in progress. */
const SHORT_FAULTS = "killed daemon|power cut|migration";
const FAULTS = new RegExp(Deno.env.get("VIRTX_TEST_CASES") ?? (IS_LONG ? "" : SHORT_FAULTS));

Deno.test("two sites that are left alone make right copies on time, and announce each fault", async () => {
  const violations = await runSoak(fullForm(MINUTES, FAULTS));
  assert.ok(violations.length === 0, violations.join("\n"));
});
