// SPDX-License-Identifier: GPL-2.0-or-later
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { Libc } from "../posix/libc.ts";
import { type Mount, MOUNTS_FILE, mountsIn } from "../posix/mounts.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { UserFiles } from "../posix/user_files.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { SetupTools } from "./setup_tools.ts";
import { trySetNoCow } from "../posix/no_cow.ts";
import { isStorageRoot, readBootMounts } from "../storage/boot_mounts.ts";
import { btrfsOfDisks } from "../storage/btrfs_flaws.ts";
import { mountSubvolume } from "./btrfs_subvolume.ts";

const STORAGE_MS = 10_000;

/**
 * Whether a single host lacks its disk directory, and may create it. Not while a mount is outstanding: that
 * would later hide the disks.
 */
export async function needsLocalStorage(): Promise<boolean> {
  const isMissing = Deno.lstat(IMAGES_ROOT).then(
    () => false,
    (error) => error instanceof Deno.errors.NotFound,
  );
  if (!await settlesWithin(STORAGE_MS, isMissing)) return false;
  if (!await isMissing && !await btrfsRootToLeave()) return false;
  using libc = Libc.open();
  if (mountsIn(libc.readKernelFile(MOUNTS_FILE)).some(({ path }) => path === SHARED_ROOT)) return true;
  return !(await readBootMounts()).some(isStorageRoot);
}

export async function createLocalStorage(tools: SetupTools): Promise<void> {
  using files = UserFiles.open();
  const create = async (directory: string): Promise<void> => {
    if (await unlessMissing(Deno.lstat(directory))) return;
    files.makeDirectory(directory, 0o755); // QEMU runs as another user
    tools.undoLast(() => Deno.remove(directory));
  };
  await create(SHARED_ROOT);
  const root = await btrfsRootToLeave();
  if (root) await mountSubvolume(tools, root);
  await create(IMAGES_ROOT);
  if (await btrfsOfDisks()) trySetNoCow(IMAGES_ROOT);
  tools.report.step("wrote", IMAGES_ROOT, "the directory for the disks of VMs");
}

/** The mount of a Btrfs root, if /vms is in it and has nothing that a mount would hide. */
async function btrfsRootToLeave(): Promise<Mount | undefined> {
  const mount = await btrfsOfDisks();
  if (mount?.path !== "/") return undefined;
  const entriesOf = async (path: string) => await unlessMissing(Array.fromAsync(Deno.readDir(path))) ?? [];
  const isEmpty =
    (await entriesOf(SHARED_ROOT)).every(({ name, isDirectory }) => name === "ds" && isDirectory) &&
    (await entriesOf(IMAGES_ROOT)).length === 0;
  return isEmpty ? mount : undefined;
}
