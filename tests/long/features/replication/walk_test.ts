// SPDX-License-Identifier: GPL-2.0-or-later
/** The model-based walk with a second cluster. VIRTX_TEST_STEPS sets its total length. */
import assert from "node:assert/strict";
import { REPLICATION_ACTIONS, walk } from "../../../lab/support/data_model/walk.ts";
import { SEED } from "../../../support/drawn_seed.ts";
import { IS_LONG, walkLength } from "../../../support/walk_length.ts";

const STEPS = walkLength("VIRTX_TEST_STEPS", { short: 30, long: 1_000 });
/** The short form leaves the other local actions to the walk on one site. */
const SHORT_ACTIONS = ["create", "start", "snapshot", "backup", ...REPLICATION_ACTIONS] as const;

Deno.test("replicas follow all that happens to their VMs, and bring them back whole", async () => {
  const { counts } = await walk({
    seed: SEED,
    steps: STEPS,
    killRate: 0.3,
    hasRemote: true,
    ...!IS_LONG && { actions: SHORT_ACTIONS },
  });
  const turns =
    (["replicate", "sync", "cutTransfer", "switchOver", "promoteAndFailBack", "remote switchOver"] as const)
      .map((name) => counts.get(name));
  assert.ok(turns.every(Boolean), `turns: ${turns}`);
});
