// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { type DiskUsage, usedDisks } from "../../domain_xml/writable_disks.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { DiskPaths } from "./disk_paths.ts";

/**
 * Finds the disks below /vms/ds that a VM of this host has by names which mean nothing to other hosts: by
 * links and mounts outside of the storage, by loop devices, and as volumes of libvirt's storage pools. virtxd
 * gives its own VMs no such names, but other tools do.
 *
 * @returns their paths below /vms/ds, with their use; none if the definition cannot be read
 * @throws VirtxError that cannot be found out now
 */
export async function commonNames(
  { hypervisor, storage }: {
    readonly hypervisor: Pick<Hypervisor, "poolDirectory">;
    readonly storage: Pick<Storage, "paths">;
  },
  xml: string,
): Promise<ReadonlyMap<string, DiskUsage>> {
  const found = new Map<string, DiskUsage>();
  const diskPaths = new DiskPaths(hypervisor);
  for (const { source, ...usage } of ifReadable(() => usedDisks(xml).disks) ?? []) {
    if (typeof source === "string" && diskRef(source).isCommon) continue;
    const path = await diskPaths.of(source);
    if (path === undefined || diskRef(path).medium === "network") continue;
    const common = diskRef(path).isCommon ? path : await storage.paths.commonPath(path);
    if (common !== undefined) found.set(common, usage);
  }
  return found;
}
