// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { borrowLab } from "../lab/support/shared_lab.ts";
import { IS_LONG } from "../support/walk_length.ts";
import { CHANGES, randomChanges, WALKED_VM, WalkedVm } from "./support/field_walk.ts";

const COMBINATIONS = IS_LONG ? 30 : 6;

Deno.test("every field of a definition takes effect in the real libvirt, or is refused", async (t) => {
  await using lab = await borrowLab({ hosts: 1 });
  const daemon = lab.cluster.daemon(1);
  const call = daemon.json.bind(daemon);
  const vm = await WalkedVm.create(call, WALKED_VM);

  await t.step("each value is accepted by itself, and is removed again by the next update", async () => {
    const refusals = [];
    for (const change of CHANGES) {
      const refusal = await vm.updateAlone(change);
      if (refusal) refusals.push(`${change.what}: ${refusal}`);
    }
    assert.deepEqual(refusals, []);
  });

  await t.step("random combinations take effect, in an update and in a new VM", async () => {
    for (const change of await randomChanges(COMBINATIONS)) {
      assert.doesNotMatch(await vm.update(change) ?? "", /libvirt on this host sets/, change.what);
    }
    const { def } = vm;
    await vm.delete();
    await (await WalkedVm.create(call, def)).delete();
  });
});
