// SPDX-License-Identifier: GPL-2.0-or-later
/** What a host is set up to mount at and below /vms when it boots. */
import { IMAGES_ROOT, isBelow, SHARED_ROOT } from "../model/paths.ts";
import { FSTAB, fstabEntries } from "../posix/fstab.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";

const UNITS = "/etc/systemd/system";
/** The targets for which mount units are enabled. */
const TARGETS = ["local-fs", "remote-fs", "multi-user"];

export interface BootMount {
  readonly path: string;
  /** Its unit of systemd.mount(5). Undefined for a line in fstab. */
  readonly unit?: string;
}

/** Whether a mount has the storage itself, and not only a pool. */
export function isStorageRoot({ path }: BootMount): boolean {
  return path === SHARED_ROOT || path === IMAGES_ROOT;
}

/**
 * Reads them from fstab and the administrator's units, the outermost first. /vms itself also counts with
 * `noauto` or a unit that is not enabled, since virtxd's unit asks for it.
 * @param system a directory that stands for /, in tests
 */
export async function readBootMounts(system: string = ""): Promise<readonly BootMount[]> {
  const mounts = new Map<string, BootMount>();
  for (const { path, options } of fstabEntries(await readIfAny(system + FSTAB) ?? "")) {
    const isBootPool = isBelow(path, SHARED_ROOT) && !options.includes("noauto");
    if (path === SHARED_ROOT || isBootPool) mounts.set(path, { path });
  }
  for (const unit of ["vms.mount", ...await enabledUnits(system + UNITS)]) {
    const path = /^Where=(.+?)\/?\s*$/m.exec(await readIfAny(`${system}${UNITS}/${unit}`) ?? "")?.[1];
    if (path !== undefined) mounts.set(path, { path, unit });
  }
  return [...mounts.values()].sort((a, b) => a.path.length - b.path.length);
}

async function enabledUnits(directory: string): Promise<readonly string[]> {
  const links = await Promise.all(
    TARGETS.map((target) =>
      unlessMissing(Array.fromAsync(Deno.readDir(`${directory}/${target}.target.wants`)))
    ),
  );
  return links.flatMap((entries) => entries ?? []).map(({ name }) => name)
    .filter((name) => /^vms-.*\.mount$/.test(name));
}
