// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import { copyOfDisk } from "./copy.ts";
import { fileName, newPath, vmDirectory } from "../../model/definition/new_paths.ts";
import { isVolume } from "../../model/storage/volume.ts";

/**
 * The path that a disk of a VM gets in another pool.
 * @param taken volumes to avoid, and the mount points of pools; see `asTaken`
 */
export function pathInPool(def: Vmdef, disk: Disk, pool: string, taken: Iterable<string> = []): string {
  const name = fileName(disk.path).replace(/(?<!\.qcow2|\.raw)(\.img)?$/, ".qcow2");
  const others = new Set(
    [...allDisks(def).map(({ path }) => path), ...taken].filter((path) => path !== disk.path),
  );
  return (inNetworkPool(pool) || isVolume(pool)) && newPath({ size: 1 }, def.name, others, pool) ||
    `${vmDirectory(def.name, pool, others)}/${name}`;
}

/** @throws VirtxError invalid: it is there already */
export function withMovedDisk(def: Vmdef, disk: Disk, path: string): Vmdef {
  if (path === disk.path) throw new VirtxError("invalid", `The disk is already at ${path}`);
  const [osdisk = disk, ...disks] = allDisks(def).map((one) => one === disk ? copyOfDisk(disk, path) : one);
  return { ...def, osdisk, disks };
}
