// SPDX-License-Identifier: GPL-2.0-or-later
/** The leases of LVM volumes that come and go while a guest runs. Nothing else locks a volume. */
import { leasesIn, withLeases } from "../../domain_xml/devices/leases.ts";
import { isLive } from "../../domain_xml/live/difference.ts";
import { planEdit } from "../../domain_xml/live/plan.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { GUEST_LEASES_MAX } from "../../model/lease.ts";
import { volumeLeaseKeys } from "../../model/storage/lease_key.ts";
import { disksOf } from "../ownership/registered_disks.ts";

/**
 * Why a guest cannot take the leases of the volumes among these disks. Undefined if it can.
 * @param getsOwn whether it gets its own lease with them, see first_leases.ts
 */
export function whyUnleasable(
  live: string,
  paths: readonly string[],
  getsOwn: boolean = false,
): string | undefined {
  const { keys, foreign, isGuarded } = leasesIn(live);
  const needed = volumeLeaseKeys(paths).filter((key) => !keys.includes(key));
  if (needed.length === 0) return undefined;
  if (!isGuarded && !getsOwn) return "an LVM volume needs a lease, and the guest was started without leases";
  if (keys.length + foreign + needed.length + Number(getsOwn) <= GUEST_LEASES_MAX) return undefined;
  return `an LVM volume needs a lease, and libvirt takes at most ${GUEST_LEASES_MAX} for a guest`;
}

/** Takes from a guest the leases of the volumes that it does not have, so that they can be deleted. */
export async function releaseVolumeLeases(
  hypervisor: Pick<Hypervisor, "isActive" | "liveXml" | "changeGuest">,
  vm: string,
  paths: readonly string[],
): Promise<void> {
  if (volumeLeaseKeys(paths).length === 0 || !await hypervisor.isActive(vm).catch(ignoreNotFound)) return;
  const live = await hypervisor.liveXml(vm);
  const used = disksOf(live) ?? paths;
  const unused = volumeLeaseKeys(paths.filter((path) => !used.includes(path)));
  const wanted = withLeases(live, leasesIn(live).keys.filter((key) => !unused.includes(key)));
  for (const { remedy } of planEdit(live, live, wanted)) {
    for (const action of isLive(remedy) ? remedy : []) await hypervisor.changeGuest(vm, action);
  }
}
