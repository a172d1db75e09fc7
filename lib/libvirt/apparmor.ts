// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path";
import { readIfAny } from "../posix/read_if_any.ts";
import { UserFiles } from "../posix/user_files.ts";

/**
 * Prepares a guest's AppArmor profile for a block commit. virt-aa-helper denies writes to every backing file,
 * which overrides the access that libvirt grants for the commit. Dropping the denials grants nothing new:
 * libvirt adds its own rule and reloads the profile, and regenerates it when the commit completes.
 * @param overlay the file that is committed
 * @param written the files beside it that QEMU must write to
 */
export async function liftWriteDenials(
  uuid: string,
  overlay: string,
  written: readonly string[],
  profiles: string = "/etc/apparmor.d/libvirt",
): Promise<void> {
  const path = `${profiles}/libvirt-${uuid}.files`;
  const rules = (await readIfAny(path))?.split("\n") ?? [];
  // Rules have symlinks resolved. The overlay's unique name finds the directory without touching the storage.
  const resolved = rules.map((rule) => rule.split('"')[1]).find((file) =>
    file?.endsWith(`/${basename(overlay)}`)
  );
  const directory = resolved?.slice(0, -basename(overlay).length);
  const denials = written.map((file) => `deny "${directory}${basename(file)}" w,`);
  const kept = rules.filter((rule) => !denials.includes(rule.trim()));
  if (kept.length === rules.length) return;
  using files = UserFiles.open();
  files.replace(path, kept.join("\n"), { mode: 0o644, owner: 0 });
}
