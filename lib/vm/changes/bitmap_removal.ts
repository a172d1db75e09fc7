// SPDX-License-Identifier: GPL-2.0-or-later
/** Takes virtxd's dirty bitmaps out of a VM's files. QEMU applies no internal snapshot to a file with one. */
import { bitmapFiles, writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import { guestDisks } from "../../domain_xml/copies/backups.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { backupBitmap } from "../../model/storage/bitmap_names.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { errnoCode } from "../../posix/errno.ts";
import type { Storage } from "../../storage/host/storage.ts";

export interface BitmapRemovalOptions {
  readonly hypervisor: Pick<Hypervisor, "backups">;
  readonly storage: Pick<Storage, "layers">;
}

/** A VM of this host. */
export interface BitmapHolder {
  readonly uuid: string;
  readonly xml: string;
  /** The domain XML of its guest, if it has one. */
  readonly live: string | undefined;
  /** The backups whose bitmaps a guest may have. QEMU only writes new ones to a file when it closes that. */
  readonly backups: readonly string[];
}

/** Bitmaps of one disk. */
export interface DiskBitmaps {
  readonly path: string;
  /** The top first. */
  readonly files: readonly string[];
  /** libvirt's name for the disk, if the guest has it open. */
  readonly target: string | undefined;
  readonly names: readonly string[];
}

/**
 * Finds the bitmaps that are to go. It changes nothing, and needs no lock.
 * @param paths by default all disks of the definition and the guest
 */
export async function findBitmaps(
  { storage: { layers } }: Pick<BitmapRemovalOptions, "storage">,
  { xml, live, backups }: BitmapHolder,
  isUnwanted: (name: string) => boolean,
  paths: Iterable<string> = new Set([...writtenDisks(xml), ...live ? writtenDisks(live) : []]),
): Promise<readonly DiskBitmaps[]> {
  const open = live ? guestDisks(live) : [];
  const found: DiskBitmaps[] = [];
  for (const path of paths) {
    const { target, tracked } = open.find((disk) => disk.path === path) ?? {};
    const files = bitmapFiles(target && live ? live : xml, path);
    const names = tracked ? backups.flatMap((id) => [backupBitmap(id), backupBitmap(id, target)]) : [];
    for (const file of files.filter((file) => diskRef(file).medium === "file")) {
      names.push(...(await layers.bitmaps(file).catch(noneIfUnreadable)).map(({ name }) => name));
    }
    const unwanted = [...new Set(names)].filter(isUnwanted);
    if (unwanted.length > 0) found.push({ path, files, target, names: unwanted });
  }
  return found;
}

/** Needs the VM's lock. The errors only give the reason. */
export async function removeBitmaps(
  { hypervisor, storage }: BitmapRemovalOptions,
  vm: string,
  { files, target, names }: DiskBitmaps,
): Promise<void> {
  if (target === undefined) return await storage.layers.removeFromChain(files, (one) => names.includes(one));
  for (const name of names) await hypervisor.backups.drop(vm, name, [target]);
}

/** A file that is lost or damaged, or that only QEMU may read, has nothing that virtxd could remove. */
function noneIfUnreadable(error: unknown): never[] {
  if (error instanceof VirtxError && error.kind === "invalid") return [];
  if (["ENOENT", "EACCES"].includes(errnoCode(error) ?? "")) return [];
  throw error;
}
