// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides which of the disks that a VM loses are deleted. Updates and deletions share it. */
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Mode } from "../../model/dry_run.ts";
import { errorDetail, isInvalid, VirtxError } from "../../model/error.ts";
import { diskRef, supports } from "../../model/storage/disk_ref.ts";
import { allDisks, type Disk } from "../../model/vm.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { FileMark } from "../../storage/drivers/file_mark.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { overlaidFiles, ownOverlaidFiles } from "../changes/overlaid_files.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";

/** Dependencies of {@link planDiskRemoval}. */
export interface DiskRemovalPlanOptions {
  readonly storage: Pick<Storage, "disks" | "reach" | "trash">;
  readonly owners: DiskOwners;
  readonly vms: LocalVms;
  readonly log: Logger;
}

/** The files that a change deletes: path → what identifies the file now, or undefined if there is none. */
export type Removal = ReadonlyMap<string, FileMark | undefined>;

/**
 * Splits disks into those that can be deleted and those that stay, each with its reason. A real run records
 * the disks for the VM, so that no other VM takes them before they are deleted.
 * @param mode isReplaced: see UpdateSource.replacesDisks
 */
export async function planDiskRemoval(
  { storage, owners, log }: DiskRemovalPlanOptions,
  vm: string,
  disks: readonly Disk[],
  { isDryRun, isReplaced }: Mode & { readonly isReplaced?: boolean | undefined },
): Promise<{ readonly remove: Removal; readonly kept: readonly MessageLike[] }> {
  const paths = disks.filter(({ readonly }) => !readonly).map(({ path }) => path);
  const users = await (isDryRun ? owners.users(paths, vm, "any") : owners.secure(vm, paths));
  const remove = new Map<string, FileMark | undefined>();
  // Backups and templates name a read-only disk, and have no copy of it.
  const kept: MessageLike[] = disks.filter(({ readonly }) => readonly).map(({ path }) =>
    msg`disk "${path}" is kept: it is read-only`
  );
  for (const path of paths) {
    const user = users.get(path);
    if (user !== undefined) {
      if (!isDryRun) log.warn("keeping a disk that another VM uses", { vm, path, user });
      kept.push(msg`disk "${path}" is kept: it belongs to ${user}`);
      continue;
    }
    if (isReplaced && supports(path, "destroy")) {
      kept.push(msg`volume "${path}" is kept, as its pool has no trash; [virtx storage delete] frees it`);
      continue;
    }
    try {
      remove.set(path, await storage.disks.mark(path));
    } catch (error) {
      const isPoolLost = isReplaced && error instanceof VirtxError && error.kind === "storage";
      if (!isInvalid(error) && !isPoolLost) throw error;
      if (!isDryRun) logFailure(log, "warn", "keeping a disk that is not a file", error, { vm, path });
      kept.push(msg`disk "${path}" is kept: ${errorDetail(error)}`);
    }
  }
  return { remove, kept };
}

/**
 * An overlay that another tool has put on a disk has only a part of its data. The rest goes with it.
 * @param mode isNeeded: whether the VM still needs a file afterwards
 */
export async function planBaseRemoval(
  o: DiskRemovalPlanOptions,
  vm: Parameters<typeof ownOverlaidFiles>[1],
  removal: Removal,
  { isNeeded, ...mode }: Mode & {
    readonly isReplaced?: boolean | undefined;
    readonly isNeeded?: (path: string) => boolean;
  },
): ReturnType<typeof planDiskRemoval> {
  const leaving = allDisks(vm.def).filter(({ path }) => removal.get(path) !== undefined);
  // The disks that stay are only read if that matters, since their pool may hang.
  const reading = overlaidFiles(o.storage.reach, vm.xml, leaving).then((found) =>
    found.length === 0 ? [] : ownOverlaidFiles(o, vm)
  );
  // A file that cannot be read may be the reason for the change. Its backing files then stay.
  const bases =
    await reading.catch((error) =>
      logFailure(o.log, "warn", "cannot find the backing files of a disk", error, { vm: vm.uuid })
    ) ?? [];
  const files = leaving.flatMap((disk) =>
    bases.filter(({ id, path }) => id === disk.id && diskRef(path).inFilePool && !isNeeded?.(path))
      .map(({ path }): Disk => ({ ...disk, path }))
  );
  return files.length === 0
    ? { remove: new Map(), kept: [] }
    : await planDiskRemoval(o, vm.uuid, files, mode);
}

/** The removal of those of the files that exist. */
export async function removalOfExisting(
  storage: Pick<Storage, "disks">,
  paths: readonly string[],
): Promise<Removal> {
  const marks = await Promise.all(paths.map(async (path) => [path, await storage.disks.mark(path)] as const));
  return new Map(marks.filter(([, mark]) => mark !== undefined));
}

/** Refuses a change whose deleted files could not be restored. */
export async function requireTrash(
  { storage, vms }: DiskRemovalPlanOptions,
  vm: string,
  verb: "update" | "delete",
  removal: Removal,
  { isDryRun }: Mode,
): Promise<void> {
  const otherwise = verb === "delete" ? msg`delete the disks permanently (--now)` : msg`keep the old disk`;
  await onStorage(
    msg`Cannot ${vms.what(vm, verb)}`,
    () => storage.trash.requireTakes([...removal.keys()], otherwise, { isDryRun }),
  );
}
