// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Where the new disks of a VM are created. A name never chooses a place: only {@link vmDirectory} turns one
 * into a directory. Hosts learn which directories are pools from `Pools.takenFor`, and clients from the list
 * of pools or from a dry run (free_paths.ts).
 */
import { DiskDevice, DiskProvisioning } from "../enums.ts";
import { PATH_COMPONENT_MAX_BYTES } from "../limits.ts";
import { IMAGES_ROOT, isBelow, OWN_DIRECTORY, SEEDS_ROOT, SHARED_ROOT, VARIABLES_ROOT } from "../paths.ts";
import { inNetworkPool } from "../storage/disk_ref.ts";
import { isVolume, volumeName } from "../storage/volume.ts";
import type { Disk } from "../vm.ts";
import { ISO_ROOT } from "../storage/image.ts";

const PREFIX = "vm-";

/** In every pool. File systems and NAS servers keep the last five for themselves. */
const RESERVED_NAMES = [
  "",
  ".",
  "..",
  OWN_DIRECTORY,
  "lost+found",
  ".snap",
  ".snapshot",
  ".snapshots",
  ".zfs",
];
const RESERVED_DIRECTORIES = [SEEDS_ROOT, VARIABLES_ROOT, ISO_ROOT];

/** Whether a disk without a path is to be created. */
export function isNew({ size = 0, device = DiskDevice.disk }: Partial<Disk>): boolean {
  return size > 0 && device === DiskDevice.disk;
}

/** Whether a path has the form of a pool's. */
export function isPoolPath(path: string): boolean {
  return path === SHARED_ROOT || isBelow(path, IMAGES_ROOT) || isVolume(path) || inNetworkPool(path);
}

/** The directory that holds the directories of VMs in the pool with this path. */
export function poolRoot(pool: string): string {
  return pool === SHARED_ROOT ? IMAGES_ROOT : pool;
}

/** How a set of taken paths says that a directory is the mount point of a pool. */
export function asTaken(mountPoint: string): string {
  return `${mountPoint}/`;
}

/**
 * The directory for the new files of a VM in a pool. It has the VM's name, with "vm-" in front if that would
 * be another pool or a directory with a job of its own. A pool of volumes has no directories.
 * @param vmName another tool may have given the VM any name
 * @param taken see {@link asTaken}
 */
export function vmDirectory(
  vmName: string,
  pool: string = SHARED_ROOT,
  taken: ReadonlySet<string> = new Set(),
): string {
  for (let name = vmName.replaceAll("/", "-");; name = `${PREFIX}${name}`) {
    const letters = [...name];
    while (new TextEncoder().encode(letters.join("")).length > PATH_COMPONENT_MAX_BYTES) letters.pop();
    const directory = `${poolRoot(pool)}/${letters.join("")}`;
    const isReserved = RESERVED_NAMES.includes(name) || RESERVED_DIRECTORIES.includes(directory);
    if (!isReserved && !taken.has(asTaken(directory))) return directory;
  }
}

/** Whether {@link vmDirectory} may have given a VM this directory. */
export function isNamedAfter(directory: string, vmName: string): boolean {
  const name = fileName(directory);
  return name.endsWith(vmName) && name.slice(0, -vmName.length).replaceAll(PREFIX, "") === "";
}

/** The directory that contains a file or another directory. */
export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

/**
 * The path of a new disk: /vms/ds/web1/disk0.qcow2, or the next free number. Returns undefined if it is no
 * new disk, or if the VM has no name that a path can contain.
 * @param taken files, and the mount points of pools as far as they are known; see {@link asTaken}
 * @param pool the path of its pool. A volume is called /dev/virtxd.fast/web1.disk0
 */
export function newPath(
  given: Partial<Disk>,
  vmName: string,
  taken: ReadonlySet<string>,
  pool = SHARED_ROOT,
): string | undefined {
  if (!isNew(given) || vmName === "" || vmName.includes("/")) return undefined;
  for (let number = 0;; number++) {
    const path = isVolume(pool) || inNetworkPool(pool)
      ? `${pool}/${volumeName(vmName, number)}`
      : `${vmDirectory(vmName, pool, taken)}/disk${number}.qcow2`;
    if (!taken.has(path)) return path;
  }
}

/** How a new disk at a path is provisioned. Only files have a choice. */
export function provisioningAt(
  path: string,
  wanted: DiskProvisioning = DiskProvisioning.none,
): DiskProvisioning {
  if (isVolume(path)) return DiskProvisioning.thick;
  return inNetworkPool(path) || wanted === DiskProvisioning.none ? DiskProvisioning.thin : wanted;
}

/** Also of a libvirt volume, whose path is POOL:NAME. */
export function fileName(path: string): string {
  return path.replace(/^[^/:]+:/, "").split("/").findLast(Boolean) ?? "";
}
