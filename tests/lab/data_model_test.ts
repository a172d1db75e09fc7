// SPDX-License-Identifier: GPL-2.0-or-later
/** The short form of tests/long/data_model_test.ts: backups, snapshots, the trash and apply, in one walk. */
import assert from "node:assert/strict";
import { walk } from "./support/data_model/walk.ts";

Deno.test("every disk, variables file and TPM holds what the model expects", async () => {
  const { counts, killedClients } = await walk({
    seed: 1,
    steps: 45,
    killRate: 0.3,
  });
  assert.deepEqual([...counts].filter(([, count]) => count === 0), [], "actions that had no turn");
  assert.ok(killedClients > 0);
});
