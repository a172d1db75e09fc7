// SPDX-License-Identifier: GPL-2.0-or-later
import { fileOf, sideFile, type SnapshotTree } from "./snapshot_tree.ts";
import { lastingTree } from "./temporary_layers.ts";

/**
 * The MiB in the files that snapshots have frozen, and in those that the guest writes to. The former include
 * what is left of deleted snapshots, which stays while two branches need it. Temporary overlays do not count.
 * @param disks the paths of the VM's image files
 */
export async function layerSpace(
  whole: SnapshotTree,
  disks: readonly string[],
  physicalMiB: (file: string) => number | Promise<number>,
): Promise<{ readonly held: number; readonly written: number }> {
  const tree = lastingTree(whole);
  const total = async (files: readonly string[]): Promise<number> =>
    (await Promise.all(files.map(physicalMiB))).reduce((sum, mib) => sum + mib, 0);
  const frozen = Object.entries(tree.disks).flatMap(([disk, { top, parents }]) =>
    [...new Set(Object.entries(parents).flat())].filter((id) => id !== top || tree.retained?.[disk]).map((
      id,
    ) => fileOf({ disk, id }))
  );
  const memories = tree.snapshots.filter(({ consistency }) => consistency === "memory")
    .map((snapshot) => sideFile(snapshot, "memory"));
  const tops = disks.map((disk) => fileOf({ disk, id: tree.disks[disk]?.top ?? "" }));
  return { held: await total([...frozen, ...memories]), written: await total(tops) };
}
