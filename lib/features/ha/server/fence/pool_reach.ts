// SPDX-License-Identifier: GPL-2.0-or-later
import { usedDisks, writableDisks } from "../../../../domain_xml/writable_disks.ts";
import { ifReadable } from "../../../../domain_xml/xml/if_readable.ts";
import { isBelow, SHARED_ROOT } from "../../../../model/paths.ts";
import { type Mount, mountOf } from "../../../../posix/mounts.ts";

/** Ways to storage that have no path in {@link usedDisks}. */
const UNKNOWN =
  /<(?:filesystem|qemu:commandline)\b|<hostdev [^>]*type=.scsi|<disk [^>]*type=.(?:nvme|vhost)|<source [^>]*protocol=.(?!rbd|iscsi)/;

/** Why a guest could still write after its host has lost /vms and these pools. Undefined if it cannot. */
export function beyondFence(
  xml: string,
  pools: readonly string[],
  mounts: readonly Mount[],
): string | undefined {
  const used = ifReadable(() => usedDisks(xml));
  if (used === undefined) return "the definition of one of its VMs cannot be read";
  if (UNKNOWN.test(xml)) return `VM "${used.name}" has a device that may reach other storage`;
  const own = writableDisks(xml);
  for (const { source, use } of used.disks) {
    const path = typeof source === "string" ? source : `${source.pool}:${source.volume}`;
    const isFenced = isBelow(path, SHARED_ROOT)
      ? mountOf(path, mounts) === mountOf(SHARED_ROOT, mounts)
      : own.includes(path) && pools.some((pool) => isBelow(path, pool));
    if (use !== "any" && !isFenced) {
      return `VM "${used.name}" writes to "${path}", which the fence does not cover`;
    }
  }
  return undefined;
}
