// SPDX-License-Identifier: GPL-2.0-or-later
/** Walks against the model of a VM's data. VIRTX_TEST_STEPS sets their total length. */
import assert from "node:assert/strict";
import { SEED } from "../support/drawn_seed.ts";
import { walkLength } from "../support/walk_length.ts";
import { walk } from "../lab/support/data_model/walk.ts";

const STEPS = walkLength("VIRTX_TEST_STEPS", { short: 45, long: 2_000 });
/** Each walk ends by recovering all that is left, so several short ones check more than a long one. */
const STEPS_PER_WALK = 250;

Deno.test("every disk, variables file and TPM holds what the model expects", async (t) => {
  for (let n = 0; n * STEPS_PER_WALK < STEPS; n++) {
    const seed = SEED + n * 1_000;
    await t.step(`seed ${seed}`, async () => {
      const { counts, killedClients } = await walk({
        seed,
        steps: Math.min(STEPS, STEPS_PER_WALK),
        stepsMax: 3 * STEPS_PER_WALK,
        killRate: 0.3,
        startsUefiOften: (SEED + n) % 4 === 0,
      });
      assert.deepEqual([...counts].filter(([, count]) => count === 0), [], "actions that had no turn");
      assert.ok(killedClients > 0);
    });
  }
});
