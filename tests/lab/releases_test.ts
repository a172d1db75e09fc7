// SPDX-License-Identifier: GPL-2.0-or-later
/** Scripts of the previous release still work. If not, fix the product, never the recordings. */
import assert from "node:assert/strict";
import { PREVIOUS_VERSION } from "../../lib/model/cluster/previous_release.ts";
import { ACCEPTED_DIFFERENCES } from "../support/releases/accepted_differences.ts";
import { replay, SCRIPTS } from "../support/releases/session.ts";

for (const script of SCRIPTS) {
  Deno.test(`the script "${script.name}" gets the exit codes, JSON, columns and metrics of ${PREVIOUS_VERSION}`, async () => {
    const accepted = ACCEPTED_DIFFERENCES[script.name];
    assert.deepEqual(await replay(script, accepted), accepted);
  });
}
