// SPDX-License-Identifier: GPL-2.0-or-later
/** The leases of a guest that has run without any, when it gets a disk that file locks do not guard. */
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { vmLeaseKey, volumeLeaseKeys } from "../../model/storage/lease_key.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { escapesLocks } from "./lease_plan.ts";

/**
 * The leases that such a guest takes before it writes to these disks. None if it has its own already, if
 * locks guard the disks, or if sanlock does not know its QEMU: libvirt would then ignore them.
 * @param live the XML of the guest
 * @throws VirtxError leases_unavailable
 */
export async function firstLeases(
  { hypervisor, storage }: {
    readonly hypervisor: Pick<Hypervisor, "qemuPid">;
    readonly storage: Pick<Storage, "leases" | "paths">;
  },
  { uuid, live }: { readonly uuid: string; readonly live: string },
  paths: readonly string[],
): Promise<readonly string[]> {
  if (paths.length === 0 || isGuarded(live) || !await storage.leases.areUsed()) return [];
  if (!paths.some((path) => escapesLocks(path, storage.paths))) return [];
  const pid = hypervisor.qemuPid(uuid, libvirtName(live));
  if (pid === undefined || await storage.leases.heldBy(pid) === undefined) return [];
  return [vmLeaseKey(uuid), ...volumeLeaseKeys(paths)];
}
