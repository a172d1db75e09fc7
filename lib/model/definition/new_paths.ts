// SPDX-License-Identifier: GPL-2.0-or-later
/** Where the new disks of a VM are created. */
import { DiskDevice, DiskProvisioning } from "../enums.ts";
import { PATH_COMPONENT_MAX_BYTES } from "../limits.ts";
import { IMAGES_ROOT, isBelow, OWN_DIRECTORY, SEEDS_ROOT, SHARED_ROOT } from "../paths.ts";
import { inNetworkPool } from "../storage/disk_ref.ts";
import { isVolume, volumeName } from "../storage/volume.ts";
import type { Disk } from "../vm.ts";

/** Whether a disk without a path is to be created. */
export function isNew({ size = 0, device = DiskDevice.disk }: Partial<Disk>): boolean {
  return size > 0 && device === DiskDevice.disk;
}

/** Whether a path has the form of a pool's. */
export function isPoolPath(path: string): boolean {
  return path === SHARED_ROOT || isBelow(path, IMAGES_ROOT) || isVolume(path) || inNetworkPool(path);
}

/** The directory for the files of a VM in the pool with this path. */
export function directoryIn(pool: string, vmName: string): string {
  return `${pool === SHARED_ROOT ? IMAGES_ROOT : pool}/${vmName}`;
}

/** The name for the directory of a VM that has existed. Another tool may have given it any name. */
export function directoryName(vmName: string): string {
  const letters = [...vmName.replaceAll("/", "-")];
  while (new TextEncoder().encode(letters.join("")).length > PATH_COMPONENT_MAX_BYTES) letters.pop();
  const name = letters.join("");
  const isReserved = [".", "..", OWN_DIRECTORY].includes(name) || `${IMAGES_ROOT}/${name}` === SEEDS_ROOT;
  return isReserved ? `vm-${name}` : name;
}

/**
 * The path of a new disk: /vms/ds/web1/disk0.qcow2, or the next free number. Returns undefined if it is no
 * new disk, or if no directory can have the VM's name.
 * @param pool the path of its pool. A volume is called /dev/virtxd.fast/web1.disk0
 */
export function newPath(
  given: Partial<Disk>,
  vmName: string,
  taken: ReadonlySet<string>,
  pool = SHARED_ROOT,
): string | undefined {
  const directory = directoryIn(pool, vmName);
  if (!isNew(given) || directory === SEEDS_ROOT || vmName.includes("/") || ["", ".", ".."].includes(vmName)) {
    return undefined;
  }
  for (let number = 0;; number++) {
    const path = isVolume(pool) || inNetworkPool(pool)
      ? `${pool}/${volumeName(vmName, number)}`
      : `${directory}/disk${number}.qcow2`;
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
