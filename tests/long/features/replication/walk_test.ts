// SPDX-License-Identifier: GPL-2.0-or-later
/** The model-based walk with a second cluster. VIRTX_TEST_STEPS sets its total length. */
import assert from "node:assert/strict";
import { walk, type WalkOptions } from "../../../lab/support/data_model/walk.ts";
import { SEED } from "../../../support/drawn_seed.ts";
import { walkLength } from "../../../support/walk_length.ts";
import { versionBefore } from "../../support/version_before.ts";

const STEPS = walkLength("VIRTX_TEST_STEPS", 1_000);

Deno.test("replicas follow all that happens to their VMs, and bring them back whole", async () => {
  const { counts } = await walk({ seed: SEED, steps: STEPS, killRate: 0.3, hasRemote: true });
  const turns =
    (["replicate", "sync", "cutTransfer", "switchOver", "promoteAndFailBack", "remote switchOver"] as const)
      .map((name) => counts.get(name));
  assert.ok(turns.every(Boolean), `turns: ${turns}`);
});

/** Each has the actions that lead to it, because a walk ends at its first failure. */
const FAULTS: readonly ({ name: string; failure: RegExp } & Partial<WalkOptions>)[] = [
  {
    name: "after a round trip, an increment lies on the base of another disk",
    opening: ["create", "replaceDisk", "start", "backup", "replicate", "switchOver", "remote switchOver"],
    actions: ["backup", "sync"],
    failure: /the final recovery: [^]*^\+ +'m\d+@[^]*backup restore .*$/m,
  },
  {
    name: "a replica keeps writes that a revert has discarded",
    opening: ["create", "replicate"],
    actions: ["start", "cutTransferAndRevert"],
    failure: /cutTransferAndRevert: the replica of \S+ differs/,
  },
  {
    name: "the bitmap of an old file is trusted",
    opening: ["create", "replicate"],
    actions: ["sync", "putOldFileBack"],
    failure: /putOldFileBack: the replica of \S+ differs/,
  },
  {
    name: "the old site takes a VM for deleted",
    opening: ["create", "backup"],
    actions: ["replicate", "switchOver", "recreateAwayVm"],
    failure: /recreateAwayVm: \S+ is at both sites/,
  },
  {
    name: "after a round trip, apply attaches an outdated file",
    actions: ["roundTripWithOwnFile"],
    failure: /roundTripWithOwnFile: [^]*^\+ +'m\d+@[^]*apply erp.yaml --yes$/m,
  },
];

Deno.test("the walk finds the known faults of 0.4.0", async (t) => {
  const executable = await versionBefore("425db95c");
  const common = { seed: 1, steps: 9, killRate: 0, hasRemote: true, checksOnlyData: true, executable };
  for (const { name, failure, ...options } of FAULTS) {
    await t.step(name, () => assert.rejects(walk({ ...common, ...options }), failure));
  }
});
