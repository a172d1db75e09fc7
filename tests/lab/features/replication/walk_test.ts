// SPDX-License-Identifier: GPL-2.0-or-later
/** The short form of tests/long/features/replication/walk_test.ts, with one VM. */
import assert from "node:assert/strict";
import { walk } from "../../support/data_model/walk.ts";

Deno.test("a VM with a replaced disk, a snapshot and backups stays whole at both sites", async () => {
  const { counts } = await walk({
    seed: 1,
    steps: 14,
    killRate: 0.3,
    hasRemote: true,
    opening: [
      "create",
      "replaceDisk",
      "start",
      "backup",
      "replicate",
      "snapshot",
      "switchOver",
      "recreateAwayVm",
    ],
    actions: ["remote backup", "remote switchOver", "switchOver", "backup", "cutTransferAndRevert"],
  });
  assert.deepEqual([...counts].filter(([, count]) => count === 0), [], "actions that had no turn");
});
