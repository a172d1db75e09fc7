// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path/posix";
import { isInvalid } from "../model/error.ts";
import { layerId, snapshotFile, SNAPSHOTS_MAX } from "../model/storage/snapshot.ts";
import { errnoCode } from "../posix/errno.ts";
import type { Tree } from "../posix/tree.ts";
import { nameBelowRoot } from "./location.ts";
import { backingReference, QCOW2_START_BYTES } from "./formats/qcow2.ts";
import { Qcow2Reader } from "./qcow2_reader.ts";

/**
 * The layers with data over a disk's own file, by their names and headers instead of by a definition. A disk
 * that cannot be looked at has none: whoever uses it next finds out why.
 * @param tree /vms/ds
 * @param isKnown tells the ids of layers that are left out
 */
export async function findLayers(
  tree: Tree,
  disk: string,
  isKnown: (id: string) => boolean = () => false,
): Promise<readonly string[]> {
  const at = (path: string) => tree.at(nameBelowRoot(path));
  const isLayer = (path: string) => path === snapshotFile(disk, layerId(path));
  // The layers of a.raw and a.qcow2 have the same kind of name.
  const hasData = async (layer: string) => {
    let base = layer;
    for (let left = SNAPSHOTS_MAX + 1; left > 0 && isLayer(base); left--) {
      if (!(await tree.files.lstat(at(base)))?.isFile) return false;
      base = backingReference(await tree.files.readStart(at(base), QCOW2_START_BYTES)) ?? "";
    }
    return base === disk && !(await Qcow2Reader.open(tree.files, at(layer))).isEmpty;
  };
  const names = async () => await tree.files.names(dirname(at(disk)));
  const found: string[] = [];
  for (const name of await names().catch(unlessUnreadable) ?? []) {
    if (layerId(name) === "") continue; // the directory may have the disks of all VMs
    const path = `${dirname(disk)}/${name}`;
    if (!isLayer(path) || isKnown(layerId(path))) continue;
    if (await hasData(path).catch(unlessUnreadable)) found.push(path);
  }
  return found.sort();
}

function unlessUnreadable(error: unknown): undefined {
  if (!isInvalid(error) && !["ENOENT", "ENOTDIR", "EACCES"].includes(errnoCode(error) ?? "")) throw error;
}
