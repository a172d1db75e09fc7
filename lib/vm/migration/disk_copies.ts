// SPDX-License-Identifier: GPL-2.0-or-later
/** The source's part in a migration that takes local disks along. */
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { layersOver, plainImageProblem } from "../../domain_xml/checks/disk_files.ts";
import { guestTarget } from "../../domain_xml/live/plan.ts";
import { writableDisks } from "../../domain_xml/writable_disks.ts";
import { DiskProvisioning } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { DiskCopies, MigrationRecord } from "../../registry/migration_record.ts";
import { toMiB } from "../../storage/image.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { isMirrored, type LocalFile } from "../../model/storage/local_file.ts";
import { chainsIn, readTree } from "../../domain_xml/copies/snapshots.ts";
import { chainOf, topOf } from "../../model/storage/snapshot_tree.ts";
import { msg } from "../../model/message.ts";
import { measureFile, measureSnapshotFiles } from "./sent_files.ts";
import { tablesMiB } from "../../storage/pool_room.ts";

/** The files in local pools that a VM writes to. */
export function localDisksIn(storage: Pick<Storage, "pools">, xml: string): readonly string[] {
  return writableDisks(xml).filter((path) => storage.pools.isLocal(path));
}

/**
 * Measures the local disks of a VM, and the files of their snapshots.
 * @param live the XML of its guest, or its definition if it is off
 * @param guest.isScanSafe whether its QEMU is proven to track writes while a mirror scans a disk
 * @throws VirtxError conflict: one cannot be copied
 */
export async function measureLocalDisks(
  storage: Pick<Storage, "pools" | "layers">,
  live: string,
  definition: string,
  def: Vmdef,
  guest: { readonly isScanSafe: boolean } | undefined,
): Promise<readonly LocalFile[]> {
  const disks: LocalFile[] = [];
  const tree = readTree(definition);
  const isThick = (path: string): boolean =>
    allDisks(def).some((one) => one.path === path && one.prov === DiskProvisioning.thick);
  for (const path of localDisksIn(storage, live)) {
    await onStorage(msg`Cannot migrate VM "${def.name}" with disk "${path}"`, async () => {
      const chain = [...layersOver(live, path), path];
      const [top = path, base] = chain;
      const problem = chain.join() !== chainOf(tree, topOf(tree, path)).join()
        ? msg`has other overlays than its snapshots`
        : plainImageProblem(live, path);
      if (problem !== undefined) throw new VirtxError("conflict", msg`it ${problem}`);
      const { bytes, physicalMiB, format, bases = [] } = await storage.layers.content(chain);
      if (bases.length >= chain.length) {
        throw new VirtxError(
          "conflict",
          msg`it is linked to an image; [virtx vm move-disk] makes it complete`,
        );
      }
      if (guest === undefined) return void disks.push(await measureFile(storage.layers, top, isThick(top)));
      const target = guestTarget(live, path) ?? "";
      if (target === "") throw new VirtxError("conflict", msg`libvirt has no name for it`);
      const thick = isThick(top);
      // All of a raw disk counts as data, so its scan can miss nothing.
      const isCopiedWhole = !guest.isScanSafe && format !== "raw";
      const ownMiB = base && !isCopiedWhole ? await storage.layers.physicalMiB(top) : physicalMiB;
      // A whole copy has the holes as zeros, which in qcow2 only take tables.
      const tables = isCopiedWhole ? tablesMiB(toMiB(bytes)) : 0;
      const neededMiB = thick || format === "raw" ? toMiB(bytes) : ownMiB + tables;
      disks.push({
        path: top,
        target,
        bytes,
        thick,
        neededMiB,
        ...base && { base },
        ...isCopiedWhole && { isCopiedWhole },
      });
    });
  }
  const ofSnapshots = await onStorage(
    msg`Cannot migrate VM "${def.name}" with its snapshots`,
    () => measureSnapshotFiles(storage, definition, isThick),
  );
  return [...ofSnapshots.filter(({ path }) => disks.every((disk) => disk.path !== path)), ...disks];
}

/** The paths by which users know the disks that QEMU mirrors. The record has those of their top layers. */
export function mirroredPaths({ disks }: DiskCopies, definition: string): readonly string[] {
  const chains = [...chainsIn(definition)];
  return disks.filter(isMirrored).map(({ path }) => chains.find(([, [top]]) => top === path)?.[0] ?? path);
}

/** The bytes that the guest has filled of the files that QEMU mirrors. Errors are those of Hypervisor. */
export async function allocatedBytes(
  { mirrors }: Pick<Hypervisor, "mirrors">,
  vm: string,
  { disks }: DiskCopies,
): Promise<number> {
  const sizes = await Promise.all(
    disks.filter(isMirrored).map(({ target }) => mirrors.allocatedBytes(vm, target)),
  );
  return sizes.reduce((sum, bytes) => sum + bytes, 0);
}

/** What the record of a migration says about these disks. Undefined if there are none. */
export async function beginCopies(
  storage: Pick<Storage, "arriving" | "disks" | "trash">,
  vm: string,
  disks: readonly LocalFile[],
): Promise<DiskCopies | undefined> {
  if (disks.length === 0) return undefined;
  const paths = disks.map(({ path }) => path);
  await onStorage(
    msg`Cannot migrate local disks`,
    () => storage.trash.requireTakes(paths, msg`move the disk first ([virtx vm move-disk --keep])`),
  );
  const marked = disks.map(async (disk) => {
    await storage.arriving.keep(vm, disk.path); // the host that it came from may never have said so
    const { inode = "", born } = await storage.disks.mark(disk.path) ?? {};
    return { ...disk, inode, born };
  });
  return { id: crypto.randomUUID(), disks: await Promise.all(marked) };
}

/**
 * Moves the files that a guest has left into the trash. They are outdated, and a start with them would lose
 * what the guest has written since. Other files at their paths stay. May be repeated.
 * @param name of the VM
 * @throws VirtxError storage
 */
export async function discardOriginals(
  storage: Pick<Storage, "disks" | "files">,
  { vm, source, copies }: MigrationRecord,
  name: string,
): Promise<void> {
  if (copies === undefined) return;
  const files = [];
  for (const { path, inode, born } of copies.disks) {
    const mark = await storage.disks.mark(path);
    if (mark?.inode === inode && mark.born === born) files.push({ path, mark });
  }
  const removal = { id: copies.id, vm, name, host: source, xml: undefined, files, now: false };
  const { failures } = await storage.files.discard(removal);
  if (failures.length > 0) throw new VirtxError("storage", failures.join("; "));
}
