// SPDX-License-Identifier: GPL-2.0-or-later
/** Long walks against the model of a VM's data. VIRTX_TEST_STEPS sets their total length. */
import assert from "node:assert/strict";
import { type ActionName, walk } from "../lab/support/data_model/walk.ts";
import { versionBefore } from "./support/version_before.ts";
import { walkLength } from "../support/walk_length.ts";

const STEPS = walkLength("VIRTX_TEST_STEPS", 2_000);
const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);
/** Each walk ends by recovering all that is left, so several short ones check more than a long one. */
const STEPS_PER_WALK = Math.min(250, STEPS);
const RELEASE_0_3_0 = "b9548cb0";

Deno.test("every disk, variables file and TPM holds what the model expects", async (t) => {
  for (let n = 0; n * STEPS_PER_WALK < STEPS; n++) {
    const seed = SEED * 1_000 + n;
    await t.step(`seed ${seed}`, async () => {
      const { counts, killedClients } = await walk({
        seed,
        steps: STEPS_PER_WALK,
        killRate: 0.3,
        startsUefiOften: (SEED + n) % 4 === 0,
      });
      assert.deepEqual([...counts].filter(([, count]) => count === 0), []);
      assert.ok(killedClients > 0);
    });
  }
});

/** Each has the actions that lead to it, because a walk ends at its first failure. */
const FAULTS: readonly { name: string; actions: ActionName[]; failure: RegExp }[] = [
  {
    name: "a name in a backup selects a VM that was renamed",
    actions: ["create", "backup", "rename", "deleteForGood", "deleteBackups", "useStaleName"],
    failure: /useStaleName: a stale name restored a VM/,
  },
  {
    name: "deleting a restored VM destroys the TPM of its original in the trash",
    actions: ["createWithTpm", "backup", "restoreThenUndelete"],
    failure: /restoreThenUndelete: [^]*^\+ +tpm: ''/m,
  },
  {
    name: "a restore in place pairs disks by their file names",
    actions: ["create", "backup", "deleteKeepingDisk", "restoreDeleted", "restoreOneDisk"],
    failure: /restoreOneDisk: [^]*^\+ +'m[\dm@ ]+, \d MiB'/m,
  },
  {
    name: "apply pairs disks by their sizes",
    actions: ["declare", "applyGrowthAndAddition", "applyRemoval"],
    failure: /apply(GrowthAndAddition|Removal): [^]*^\+ +'(m[\dm@ ]+|empty), \d MiB'/m,
  },
];

Deno.test("the walk finds the known faults of 0.3.0", async (t) => {
  const executable = await versionBefore(RELEASE_0_3_0);
  for (const { name, actions, failure } of FAULTS) {
    await t.step(name, async () => {
      await assert.rejects(walk({ seed: 1, steps: 100, actions, killRate: 0, executable }), failure);
    });
  }
});
