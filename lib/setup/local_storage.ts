// SPDX-License-Identifier: GPL-2.0-or-later
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { Libc } from "../posix/libc.ts";
import { MOUNTS_FILE, mountsIn } from "../posix/mounts.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { UserFiles } from "../posix/user_files.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { SetupTools } from "./setup_tools.ts";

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
  if (!await settlesWithin(STORAGE_MS, isMissing) || !await isMissing) return false;
  using libc = Libc.open();
  if (mountsIn(libc.readKernelFile(MOUNTS_FILE)).some(({ path }) => path === SHARED_ROOT)) return true;
  const isInFstab = /^[ \t]*[^#\s]\S*[ \t]+\/vms(\/ds)?\/?[ \t]/m.test(await readIfAny("/etc/fstab") ?? "");
  return !isInFstab && await readIfAny("/etc/systemd/system/vms.mount") === undefined;
}

export async function createLocalStorage({ report, undoLast }: SetupTools): Promise<void> {
  using files = UserFiles.open();
  for (const directory of [SHARED_ROOT, IMAGES_ROOT]) {
    if (await unlessMissing(Deno.lstat(directory))) continue;
    files.makeDirectory(directory, 0o755); // QEMU runs as another user
    undoLast(() => Deno.remove(directory));
  }
  report.step("wrote", IMAGES_ROOT, "the directory for the disks of VMs");
}
