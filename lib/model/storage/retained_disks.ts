// SPDX-License-Identifier: GPL-2.0-or-later
/** What happens to a tree of snapshots when its disks move, leave the VM or return to it. Pure. */
import * as trees from "./snapshot_tree.ts";

/** The paths of the disks in a snapshot. */
export function disksHeldBy({ layers, volumes = [] }: trees.SnapshotRecord): readonly string[] {
  return [...Object.keys(layers), ...volumes];
}

export function snapshotsWith(tree: trees.SnapshotTree, disk: string): readonly trees.SnapshotRecord[] {
  return trees.named(tree).filter((snapshot) => disksHeldBy(snapshot).includes(disk));
}

/** The present path of the disk that a snapshot took at `former`. Undefined if it lacks that disk. */
export function presentPath(snapshot: trees.SnapshotRecord, former: string): string | undefined {
  return disksHeldBy(snapshot).find((path) => (snapshot.formerPaths?.[path] ?? path) === former);
}

/** @param paths the new paths by the old ones */
export function movedTree(
  tree: trees.SnapshotTree,
  paths: Readonly<Record<string, string>>,
): trees.SnapshotTree {
  const moved = (path: string): string => paths[path] ?? path;
  const rekeyed = <T>(byDisk: Readonly<Record<string, T>>): Record<string, T> =>
    Object.fromEntries(Object.entries(byDisk).map(([disk, value]) => [moved(disk), value]));
  const snapshots = tree.snapshots.map((snapshot): trees.SnapshotRecord => {
    const leaving = disksHeldBy(snapshot).filter((path) => moved(path) !== path);
    if (leaving.length === 0) return snapshot;
    const formerPaths = {
      ...Object.fromEntries(leaving.map((path) => [path, path])),
      ...snapshot.formerPaths,
    };
    return {
      ...snapshot,
      layers: rekeyed(snapshot.layers),
      volumes: snapshot.volumes?.map(moved),
      formerPaths: rekeyed(formerPaths),
    };
  });
  return {
    ...tree,
    disks: rekeyed(tree.disks),
    snapshots,
    retained: tree.retained && rekeyed(tree.retained),
  };
}

/** A file of a disk with snapshots, and its copy. */
export interface FileCopy {
  readonly from: string;
  readonly to: string;
  /** For a layer: the backing file of the copy. */
  readonly base?: string;
  readonly isTop?: boolean;
}

/**
 * Hands the snapshots of a disk over to a copy of it. The layers get new ids, since those of a.raw and
 * a.qcow2 would have the same names.
 * @returns also the files to copy beside the disk's own. Those without a base need not exist
 */
export function copiedTree(
  before: trees.SnapshotTree,
  from: string,
  to: string,
  newId: () => string,
): { readonly tree: trees.SnapshotTree; readonly files: readonly FileCopy[] } {
  const top = trees.topOf(before, from).id;
  const ends = [top, ...trees.named(before).flatMap(({ layers }) => layers[from] ?? [])];
  const needed = ends.flatMap((id) => trees.chainOf(before, { disk: from, id }));
  const links = Object.entries(before.disks[from]?.parents ?? {})
    .filter(([id]) => needed.includes(trees.fileOf({ disk: from, id })));
  const ids = new Map(links.map(([id]) => [id, newId()]));
  const renamed = (id: string): string => ids.get(id) ?? "";
  const copyOf = (id: string): string => trees.fileOf({ disk: to, id: renamed(id) });
  const moved = movedTree(before, { [from]: to });
  const snapshots = moved.snapshots.map((one) =>
    one.layers[to] ? { ...one, layers: { ...one.layers, [to]: renamed(one.layers[to]) } } : one
  );
  const parents = Object.fromEntries(links.map((link) => link.map(renamed)));
  const layers = links.map(([id, parent]): FileCopy => (
    { from: trees.fileOf({ disk: from, id }), to: copyOf(id), base: copyOf(parent), isTop: id === top }
  ));
  const sides = snapshots.flatMap((after, at) =>
    (["memory", "fd"] as const).map((kind) => ({
      from: trees.sideFile(before.snapshots[at] ?? after, kind),
      to: trees.sideFile(after, kind),
    }))
  );
  return {
    tree: { ...moved, snapshots, disks: { ...moved.disks, [to]: { top: renamed(top), parents } } },
    files: [...layers, ...sides.filter((file) => file.from !== file.to)],
  };
}
