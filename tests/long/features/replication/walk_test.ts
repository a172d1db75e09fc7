// SPDX-License-Identifier: GPL-2.0-or-later
/** The model-based walk with a second cluster. VIRTX_TEST_STEPS sets its length. */
import assert from "node:assert/strict";
import { walk } from "../../../lab/support/data_model/walk.ts";

Deno.test("replicas follow all that happens to their VMs, and bring them back whole", async () => {
  const { counts } = await walk({
    seed: Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1),
    steps: Number(Deno.env.get("VIRTX_TEST_STEPS") ?? 40),
    killRate: 0.3,
    hasRemote: true,
  });
  const turns = (["replicate", "sync", "switchOverAndBack", "promoteAndFailBack"] as const).map((name) =>
    counts.get(name)
  );
  assert.ok(turns.every(Boolean), `turns: ${turns}`);
});
