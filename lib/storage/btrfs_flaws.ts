// SPDX-License-Identifier: GPL-2.0-or-later
/** What endangers disks on Btrfs. Only local file systems are touched, so none of this can hang. */
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { Libc } from "../posix/libc.ts";
import { type Mount, mountOf, MOUNTS_FILE } from "../posix/mounts.ts";
import { hasNoCow } from "../posix/no_cow.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { resolve } from "node:path/posix";

const SNAPPER_CONFIGS = "/etc/snapper/configs";

interface Flaw {
  readonly what: string;
  readonly todo: string;
}

/** The mount that has, or will have, the disks, if it is Btrfs. */
export async function btrfsOfDisks(): Promise<Mount | undefined> {
  using libc = Libc.open();
  const mounts = libc.findKernelFile(MOUNTS_FILE) ?? "";
  let mount = mountOf(IMAGES_ROOT, mounts);
  if (mount?.path === "/" && (await unlessMissing(Deno.lstat(SHARED_ROOT)))?.isSymlink) {
    mount = mountOf(resolve("/", await Deno.readLink(SHARED_ROOT), "ds"), mounts);
  }
  return mount?.type === "btrfs" ? mount : undefined;
}

/** Whether Snapper can roll the disks back. A subvolume needs a mount too, or it stays in the old root. */
export async function snapperProblems(): Promise<readonly Flaw[]> {
  if ((await btrfsOfDisks())?.path !== "/") return [];
  for (const { name, isFile } of await unlessMissing(Array.fromAsync(Deno.readDir(SNAPPER_CONFIGS))) ?? []) {
    if (!isFile || !/^SUBVOLUME="?\/"?\s*$/m.test(await readIfAny(`${SNAPPER_CONFIGS}/${name}`) ?? "")) {
      continue;
    }
    return [{
      what:
        `${SHARED_ROOT} is part of the Btrfs root, so a snapper rollback takes the VMs' disks and backups along`,
      todo: `mount a subvolume or another disk at ${SHARED_ROOT}, see "Btrfs" in the manual's install.md`,
    }];
  }
  return [];
}

/** With direct I/O, a guest can change a page after Btrfs has computed its checksum. */
export async function copyOnWriteAdvice(): Promise<readonly Flaw[]> {
  const mount = await btrfsOfDisks();
  if (!mount || mount.options.includes("nodatacow") || hasNoCow(IMAGES_ROOT) !== false) return [];
  return [{
    what:
      `Disks in ${IMAGES_ROOT} are copy-on-write on Btrfs, which fragments them and can cause checksum errors`,
    todo: `find ${IMAGES_ROOT} -xdev -type d -exec chattr +C {} +; only new disks benefit`,
  }];
}
