// SPDX-License-Identifier: GPL-2.0-or-later
import { join } from "node:path/posix";
import type { Platform } from "../../domain_xml/mod.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import type { HostPaths } from "../../storage/host_paths.ts";

/** The disks of a VM that is to migrate, by how virtxd finds out whether the target has them. */
export interface DiskPlaces {
  /** Files and devices that both hosts identify. The storage refuses those that only this host has. */
  readonly comparable: readonly string[];
  /**
   * Disks of other tools that only libvirt and QEMU can reach: on the network, in a storage pool, or on other
   * shared storage. They are named as in the model.
   */
  readonly unseen: readonly string[];
}

/**
 * Sorts the disks of a VM. libvirt migrates VMs with any disk that several hosts can have, also one outside
 * virtxd's directories.
 *
 * @param disks their paths in the model
 * @throws VirtxError the error of libvirt: it does not have a disk's storage pool
 */
export async function diskPlaces(
  { hypervisor, storage }: {
    readonly hypervisor: Pick<Hypervisor, "poolDirectory">;
    readonly storage: { readonly paths: Pick<HostPaths, "isOnSharedMount"> };
  },
  disks: readonly string[],
  { networkDisks, volumes }: Pick<Platform, "networkDisks" | "volumes">,
): Promise<DiskPlaces> {
  const comparable: string[] = [];
  const unseen: string[] = [];
  for (const disk of disks) {
    const volume = volumes.get(disk);
    // Pools on the network have no directory. Those of LUNs and logical volumes have one below /dev.
    const path = volume ? join(await hypervisor.poolDirectory(volume.pool), volume.volume) : disk;
    const isFile = diskRef(path).medium === "file";
    const isFar = volume && !isFile || networkDisks.includes(disk) ||
      isFile && !diskRef(path).inFilePool && storage.paths.isOnSharedMount(path);
    if (isFar) unseen.push(disk);
    else comparable.push(path);
  }
  return { comparable, unseen };
}
