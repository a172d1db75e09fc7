// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Separates a user's snapshots from the temporary ones of backups, clones and exports. Pure.
 *
 * An overlay is temporary while it lies on a temporary snapshot, and after that by a mark of its own, which
 * stays until it is merged.
 */
import * as trees from "./snapshot_tree.ts";

/** The overlays that only exist for a copy. */
export function temporaryLayers(tree: trees.SnapshotTree): readonly trees.Layer[] {
  const snapshots = tree.snapshots.filter(({ isTemporary }) => isTemporary);
  return Object.entries(tree.disks).flatMap(([disk, { parents, temporary = [] }]) =>
    Object.entries(parents)
      .filter(([id, parent]) =>
        temporary.includes(id) || snapshots.some((one) => one.layers[disk] === parent)
      )
      .map(([id]) => ({ disk, id }))
  );
}

export function isTemporaryLayer(tree: trees.SnapshotTree, layer: trees.Layer): boolean {
  return temporaryLayers(tree).some(({ disk, id }) => disk === layer.disk && id === layer.id);
}

/** Deletes the temporary snapshots, so that their overlays are merged. The same object if there are none. */
export function released(tree: trees.SnapshotTree): trees.SnapshotTree {
  const ids = tree.snapshots.filter(({ isTemporary, name }) => isTemporary && name !== "").map(({ id }) =>
    id
  );
  if (ids.length === 0) return tree;
  const layers = Map.groupBy(temporaryLayers(tree), ({ disk }) => disk);
  const disks = Object.entries(tree.disks).map(([path, disk]) => {
    const temporary = layers.get(path)?.map(({ id }) => id);
    return [path, temporary ? { ...disk, temporary } : disk] as const;
  });
  let result: trees.SnapshotTree = { ...tree, disks: Object.fromEntries(disks) };
  for (const id of ids) {
    // Each deletion changes the parents of the others.
    const snapshot = result.snapshots.find((one) => one.id === id);
    if (snapshot) result = trees.deleted(result, snapshot);
  }
  return result;
}

/** The tree as it will be once its temporary overlays are merged. This is what users see and pay for. */
export function lastingTree(tree: trees.SnapshotTree): trees.SnapshotTree {
  let result = released(tree);
  for (const snapshot of result.snapshots.filter(({ isTemporary }) => isTemporary)) {
    result = trees.after(result, { kind: "forget", snapshot });
  }
  for (const layer of temporaryLayers(tree)) {
    if (trees.isMergeable(result, layer)) result = trees.after(result, { kind: "merged", layer });
    if (trees.isUnused(result, layer)) result = trees.after(result, { kind: "remove", layer });
  }
  return result;
}
