// SPDX-License-Identifier: GPL-2.0-or-later
/** Enlarges the image files of a running guest. QEMU does it, because it has them open. */
import { guestTarget } from "../../domain_xml/live/plan.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { allDisks, type Disk, ownsStorage, type Vmdef } from "../../model/vm.ts";
import type { Storage } from "../../storage/storage.ts";

/** A disk that is to grow. */
export interface Growth {
  readonly path: string;
  /** libvirt's name for it: vda. */
  readonly target: string;
  readonly sizeMiB: number;
}

/** The managed files that a guest has, and to which a definition gives a greater size. */
export async function growingDisks(
  storage: Pick<Storage, "measure">,
  live: string,
  def: Vmdef,
): Promise<readonly Growth[]> {
  const growing: Growth[] = [];
  for (const { path, size } of allDisks(def).filter(ownsStorage)) {
    const target = size > 0 && isBelow(path, IMAGES_ROOT) ? guestTarget(live, path) : undefined;
    if (target === undefined || size <= Math.ceil((await storage.measure(path)).capacity / 2 ** 20)) continue;
    growing.push({ path, target, sizeMiB: size });
  }
  return growing;
}

/** The definition without the sizes that its disks do not have yet. */
export function beforeGrowth(def: Vmdef, growing: readonly Growth[]): Vmdef {
  const unsized = (disk: Disk) =>
    growing.some(({ path }) => path === disk.path) ? { ...disk, size: 0 } : disk;
  return { ...def, osdisk: unsized(def.osdisk), disks: def.disks.map(unsized) };
}

/** This cannot be undone. It never cuts a disk that other tools have made larger meanwhile. */
export async function grow(
  hypervisor: Pick<Hypervisor, "diskCapacity" | "resizeDisk">,
  vm: string,
  { target, sizeMiB }: Growth,
): Promise<void> {
  const bytes = sizeMiB * 2 ** 20;
  if (await hypervisor.diskCapacity(vm, target) < bytes) await hypervisor.resizeDisk(vm, target, bytes);
}
