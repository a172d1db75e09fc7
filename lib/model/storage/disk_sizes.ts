// SPDX-License-Identifier: GPL-2.0-or-later
import type { DiskUsage } from "../api.gen.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../vm.ts";
import { supports } from "./disk_ref.ts";

/**
 * Fills in the sizes that are missing because the storage was slow: `GET /vms/{uuid}` does not wait for them.
 * A size that cannot be measured stays 0, so that a broken disk does not get in the way of the others.
 */
export async function withSizes<Vm extends { readonly def: Vmdef }>(
  vm: Vm,
  measure: () => Promise<{ readonly items: readonly DiskUsage[] }>,
): Promise<Vm> {
  const isMissing = (disk: Disk): boolean =>
    disk.size === 0 && isWritten(disk) && supports(disk.path, "copy");
  const { def } = vm;
  if (!allDisks(def).some(isMissing)) return vm;
  const { items } = await measure().catch(() => ({ items: [] }));
  const sized = (disk: Disk): Disk =>
    isMissing(disk) ? { ...disk, size: items.find(({ path }) => path === disk.path)?.size ?? 0 } : disk;
  return { ...vm, def: { ...def, osdisk: sized(def.osdisk), disks: def.disks.map(sized) } };
}

/** Whether a disk is of the kind that virtxd enlarges. */
export function canGrow(disk: Disk): boolean {
  return isWritten(disk) && supports(disk.path, "resize");
}
