// SPDX-License-Identifier: GPL-2.0-or-later
/** Enlarges disks. That cannot be undone, so it comes after all else of a change. */
import { layersOver, plainImageProblem } from "../../domain_xml/checks/disk_files.ts";
import { guestTarget } from "../../domain_xml/live/plan.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { canGrow } from "../../model/storage/disk_sizes.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { OperationControl } from "../operations/operation_handle.ts";

/** A disk that is to grow, with its new size. */
export interface Growth extends Disk {
  /** libvirt's name for it: vda. */
  readonly target: string;
  /** Those of snapshots over it, the top first. Only that one grows. */
  readonly layers: readonly string[];
}

/**
 * The files to which a request gives a greater size.
 * @param xml of the guest, or the definition of a VM that is off
 */
export async function growingDisks(
  storage: Pick<Storage, "disks">,
  xml: string,
  def: Vmdef,
): Promise<readonly Growth[]> {
  const growing: Growth[] = [];
  for (const disk of allDisks(def).filter((disk) => canGrow(disk) && disk.size > 0)) {
    const target = guestTarget(xml, disk.path);
    if (target === undefined || plainImageProblem(xml, disk.path) !== undefined) continue;
    const layers = layersOver(xml, disk.path);
    // The check of the definition tells what is wrong with a file that cannot be measured.
    const sizes = await storage.disks.measure(layers[0] ?? disk.path).catch(ignoring("invalid"));
    if (!sizes || disk.size <= Math.ceil(sizes.capacity / 2 ** 20)) continue;
    growing.push({ ...disk, target, layers });
  }
  return growing;
}

/** The definition without the sizes that its disks do not have yet. */
export function beforeGrowth(def: Vmdef, growing: readonly Growth[]): Vmdef {
  const unsized = (disk: Disk) =>
    growing.some(({ path }) => path === disk.path) ? { ...disk, size: 0 } : disk;
  return { ...def, osdisk: unsized(def.osdisk), disks: def.disks.map(unsized) };
}

/** Enlarges the disks one after the other. @throws VirtxError which says that the change itself holds */
export async function growAll(
  growing: readonly Growth[],
  grow: (disk: Growth) => Promise<void>,
): Promise<void> {
  for (const disk of growing) {
    await grow(disk).catch((error) => {
      throw VirtxError.wrap(
        error,
        `The other changes were applied, but disk "${disk.path}" was not enlarged`,
      );
    });
  }
}

/** Has the driver enlarge a disk. */
export async function growOnStorage(
  { disks }: Pick<Storage, "disks">,
  disk: Growth,
  control?: OperationControl,
): Promise<void> {
  await disks.resize(disk, {
    signal: control?.signal,
    onProgress: (done, total) => control?.follow(() => ({ done, total, rate: 0, timeleft: 0 })),
  });
}

/** QEMU cannot enlarge a block device. It only tells the guest of the new size. */
export function isDeviceGrowth({ path }: Growth): boolean {
  return diskRef(path).medium === "block";
}

/** QEMU does it, because it has the file open. It never cuts a disk that other tools have made larger. */
export async function growInGuest(
  hypervisor: Pick<Hypervisor, "diskCapacity" | "resizeDisk">,
  vm: string,
  { target, size }: Growth,
): Promise<void> {
  const bytes = size * 2 ** 20;
  if (await hypervisor.diskCapacity(vm, target) < bytes) await hypervisor.resizeDisk(vm, target, bytes);
}
