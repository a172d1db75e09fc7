// SPDX-License-Identifier: GPL-2.0-or-later
import { ignoring, VirtxError } from "../model/error.ts";
import { SHARED_ROOT } from "../model/paths.ts";
import { runInForeground } from "../posix/foreground.ts";
import type { Mount } from "../posix/mounts.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { READABLE } from "./changed_files.ts";
import type { SetupTools } from "./setup_tools.ts";

const FSTAB = "/etc/fstab";
const SUBVOLUME = "@virtxd";
const TOP_LEVEL_ID = 5;

/**
 * Mounts a subvolume at /vms. It lies beside the root's, so snapshots and rollbacks of that leave it alone.
 * One that exists is reused: a rollback to before the installation loses only the line in fstab.
 * @param root the mount of /
 * @throws VirtxError unavailable
 */
export async function mountSubvolume({ files, report, undoLast }: SetupTools, root: Mount): Promise<void> {
  await createSubvolume(root.source);
  const fstab = await readIfAny(FSTAB) ?? "";
  const device = /^[ \t]*([^#\s]\S*)[ \t]+\/[ \t]+btrfs\b/m.exec(fstab)?.[1];
  // The kernel's name of the device may change, which must not keep the host from booting.
  const line = `${device ?? root.source} ${SHARED_ROOT} btrfs subvol=/${SUBVOLUME}${
    device ? "" : ",nofail"
  } 0 0`;
  await files.write(FSTAB, `${fstab.replace(/[^\n]$/, "$&\n")}${line}\n`, READABLE);
  await run("systemctl", "daemon-reload");
  await run("mount", SHARED_ROOT);
  undoLast(() => run("umount", SHARED_ROOT));
  await run("restorecon", SHARED_ROOT).catch(ignoring("unavailable")); // only hosts with SELinux have it
  report.step("wrote", FSTAB, `the Btrfs subvolume ${SUBVOLUME} at ${SHARED_ROOT}`);
}

async function createSubvolume(device: string): Promise<void> {
  const top = "/run/virtxd-btrfs"; // not in a directory that anybody empties
  await run("mount", "-t", "btrfs", "-o", `subvolid=${TOP_LEVEL_ID},X-mount.mkdir=0700`, device, top);
  try {
    if (await unlessMissing(Deno.lstat(`${top}/${SUBVOLUME}`))) return;
    await run("btrfs", "--quiet", "subvolume", "create", `${top}/${SUBVOLUME}`);
    await run("chmod", "755", `${top}/${SUBVOLUME}`); // QEMU runs as another user
  } finally {
    await run("umount", top);
  }
}

async function run(...argv: string[]): Promise<void> {
  if (await runInForeground({ argv, env: Deno.env.toObject(), isOnItsOwn: true }) === 0) return;
  throw new VirtxError("unavailable", `Cannot set up a Btrfs subvolume: ${argv.join(" ")} failed`);
}
