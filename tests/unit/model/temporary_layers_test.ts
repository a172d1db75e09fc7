// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { beforeRevert } from "../../../lib/domain_xml/copies/snapshots.ts";
import { layerSpace } from "../../../lib/model/storage/layer_space.ts";
import * as trees from "../../../lib/model/storage/snapshot_tree.ts";
import { lastingTree, released, temporaryLayers } from "../../../lib/model/storage/temporary_layers.ts";

const DISK = "/vms/ds/a.qcow2";

/** Takes a snapshot, which has the same ID as its overlay. */
function take(tree: trees.SnapshotTree, id: string, isTemporary?: true): trees.SnapshotTree {
  const below = trees.topOf(tree, DISK).id;
  const snapshot: trees.SnapshotRecord = {
    ...{ id, name: id, description: "", taken: 0, consistency: "crash", layers: { [DISK]: below } },
    parent: tree.current,
    isTemporary,
  };
  const tops = [{ disk: DISK, id, parent: below }];
  const listed = trees.withLayers({ ...tree, snapshots: [...tree.snapshots, snapshot] }, tops);
  return trees.completed(trees.withTops(listed, tops), snapshot);
}

function asStored(tree: trees.SnapshotTree): unknown {
  return JSON.parse(JSON.stringify(tree));
}

Deno.test("lastingTree hides temporary overlays at every step until they are gone", async () => {
  for (const own of [trees.NO_SNAPSHOTS, take(trees.NO_SNAPSHOTS, "own")]) {
    const once = take(own, "backup", true);
    assert.equal(trees.nextStep(once), undefined, "nothing is merged under a copy");
    for (const taken of [once, take(once, "clone", true), take(released(once), "clone", true)]) {
      assert.deepEqual(trees.named(taken), own.snapshots);
      assert.deepEqual(asStored(lastingTree(taken)), asStored(own));
      let tree = released(taken);
      for (let step = trees.nextStep(tree); step; step = trees.nextStep(tree)) {
        assert.deepEqual(asStored(lastingTree(tree)), asStored(own), step.kind);
        assert.deepEqual(await layerSpace(tree, [DISK], () => 1), await layerSpace(own, [DISK], () => 1));
        tree = trees.after(tree, step);
      }
      assert.deepEqual(asStored(tree), asStored(own));
    }
  }
});

Deno.test("lastingTree keeps a user's snapshot on top of an overlay that is not merged yet", () => {
  const tree = take(take(trees.NO_SNAPSHOTS, "backup", true), "own");
  assert.deepEqual(temporaryLayers(tree), [{ disk: DISK, id: "backup" }]);
  assert.deepEqual(asStored(lastingTree(tree)), asStored(take(trees.NO_SNAPSHOTS, "own")));
});

Deno.test("lastingTree leaves the overlay of a deleted snapshot, which still counts", () => {
  const taken = take(trees.NO_SNAPSHOTS, "own");
  const tree = trees.deleted(taken, taken.snapshots[0] ?? assert.fail());
  assert.deepEqual(lastingTree(tree), tree);
});

Deno.test("beforeRevert does not let the release of a temporary snapshot pass for the revert", () => {
  const tree = take(take(trees.NO_SNAPSHOTS, "own"), "backup", true);
  assert.equal(JSON.parse(beforeRevert(tree, "own")).current, "own");
});
