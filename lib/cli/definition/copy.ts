// SPDX-License-Identifier: GPL-2.0-or-later
import { hostFileProblem, inNetworkPool, needsLease, supports } from "../../model/storage/disk_ref.ts";
import { DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { networkAddress } from "../../model/network_pool.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../../model/vm.ts";
import { isVolume, volumeAt, volumePoolPath } from "../../model/storage/volume.ts";
import { inherited, shared, withOwnIdentity } from "../../model/definition/second_vm.ts";
import {
  asTaken,
  fileName,
  newPath,
  parentOf,
  provisioningAt,
  vmDirectory,
} from "../../model/definition/new_paths.ts";
import { msg, safe } from "../../model/message.ts";
import { IF_OVERLAY } from "../../model/storage/libvirt_snapshots.ts";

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
    if (disk.man !== DiskManagement.managed || disk.readonly) return shared(disk);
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
      `Cannot create VM "${name}" from "${def.name}": ${impossible.join(" and ")} cannot be recreated ` +
        "without a size, or on a block device. Give the definition another disk first",
    );
  }
  return { ...withOwnIdentity(inherited(def, "blank"), name), osdisk, disks };
}

/**
 * Derives the definition of a clone. Each disk that it writes to is copied, also an unmanaged one.
 * @param pool the path of the pool for the copies. By default each is beside the directory of its original
 * @param pools the paths of the pools that the VM's host has
 * @throws VirtxError invalid: a disk is no image file
 */
export function cloneDefinition(
  def: Vmdef,
  name: string,
  pool?: string,
  pools: readonly string[] = [],
): Vmdef {
  const taken = new Set([...allDisks(def).map(({ path }) => path), ...pools.map(asTaken)]);
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk): Disk => {
    if (!isWritten(disk)) return shared(disk);
    const directory = parentOf(disk.path);
    const isNamed = fileName(directory) === def.name ||
      directory === vmDirectory(def.name, parentOf(directory), taken);
    const isOwnDirectory = isNamed && isBelow(directory, IMAGES_ROOT) && !pools.includes(directory);
    const beside = isOwnDirectory ? parentOf(directory) : directory;
    const path = supports(disk.path, "copy") ? newPath(disk, name, taken, pool ?? beside) : undefined;
    if (path === undefined) {
      const problem = hostFileProblem(disk.path) ?? "is not an image file that can be read";
      const remedy = supports(disk.path, "copy") ? `${IF_OVERLAY}, or skip it` : "skip it";
      const why = msg`disk ${disk.path} ${problem}; ${safe(remedy)} with --remove-disk`;
      throw new VirtxError("invalid", msg`Cannot clone VM "${def.name}" as "${name}": ${why}`);
    }
    taken.add(path);
    return copyOfDisk(disk, disk.path.endsWith(".raw") ? path.replace(/qcow2$/, "raw") : path);
  });
  return { ...withOwnIdentity(inherited(def, "copy"), name), osdisk, disks };
}

/** A new managed disk with the content and the settings of another one. */
export function copyOfDisk(disk: Disk, path: string): Disk {
  // Nobody chose that a volume is thick.
  const prov = provisioningAt(path, isVolume(disk.path) ? undefined : disk.prov);
  return { ...disk, path, source: disk.path, man: DiskManagement.managed, prov };
}

/**
 * The path of a new disk, in the directory of the new VM. It keeps its file name if it was in the directory
 * of the old VM. Returns undefined if there is no such path.
 */
function copiedPath(disk: Disk, from: string, to: string, taken: ReadonlySet<string>): string | undefined {
  if (isVolume(disk.path)) return newPath(disk, to, taken, volumePoolPath(volumeAt(disk.path).pool));
  if (inNetworkPool(disk.path)) return newPath(disk, to, taken, networkAddress(disk.path).poolPath);
  if (needsLease(disk.path)) return undefined;
  const old = vmDirectory(from);
  const fresh = newPath(disk, to, taken);
  if (fresh === undefined) return undefined;
  const same = isBelow(disk.path, old) ? `${vmDirectory(to)}${disk.path.slice(old.length)}` : fresh;
  return taken.has(same) ? fresh : same;
}
