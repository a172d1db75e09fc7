// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { isLunPath } from "../../model/iscsi.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import { isVolume, volumeAt, volumePoolPath } from "../../model/volume.ts";
import { newPath } from "./disks.ts";

/**
 * Derives the definition of a new VM from that of another one. Disks that virtxd manages become new, empty
 * disks of the same sizes in a directory of the new name. Interfaces get new MAC addresses, and the VM a new
 * generation id. Files that virtxd does not manage, such as installation images, are used by both.
 *
 * @param name of the new VM
 * @throws VirtxError invalid, with the disks that cannot be created again
 */
export function copyDefinition(def: Vmdef, name: string): Vmdef {
  const taken = new Set(allDisks(def).map(({ path }) => path));
  const impossible: string[] = [];
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk): Disk => {
    if (disk.man !== DiskManagement.managed) return disk;
    const path = copiedPath(disk, def.name, name, taken);
    if (path === undefined || disk.size === 0) {
      impossible.push(disk.path);
      return disk;
    }
    taken.add(path);
    const usual = isVolume(path) ? DiskProvisioning.thick : DiskProvisioning.thin;
    return { ...disk, path, prov: disk.prov === DiskProvisioning.none ? usual : disk.prov };
  });
  if (impossible.length > 0) {
    throw new VirtxError(
      "invalid",
      `Cannot make VM "${name}" like "${def.name}": ${
        impossible.join(" and ")
      } cannot be made anew without a size, ` +
        "or on a block device. Give the definition another disk first",
    );
  }
  return {
    ...def,
    name,
    osdisk,
    disks,
    nets: def.nets.map((net) => ({ ...net, mac: "" })),
    genid: def.genid === "" ? "" : "auto",
  };
}

/**
 * The path of a new disk, in the directory of the new VM. It keeps its file name if it was in the directory
 * of the old VM. Returns undefined if there is no such path.
 */
function copiedPath(disk: Disk, from: string, to: string, taken: ReadonlySet<string>): string | undefined {
  if (isVolume(disk.path)) return newPath(disk, to, taken, volumePoolPath(volumeAt(disk.path).pool));
  if (isLunPath(disk.path)) return undefined;
  const old = `${IMAGES_ROOT}/${from}`;
  const fresh = newPath(disk, to, taken);
  if (fresh === undefined) return undefined;
  const same = isBelow(disk.path, old) ? `${IMAGES_ROOT}/${to}${disk.path.slice(old.length)}` : fresh;
  return taken.has(same) ? fresh : same;
}
