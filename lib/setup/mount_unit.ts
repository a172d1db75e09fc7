// SPDX-License-Identifier: GPL-2.0-or-later
/** The files of units of systemd.mount(5) for pools. virtxd's sandbox forbids it to mount anything itself. */
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { UserFiles } from "../posix/user_files.ts";

export const LASTING_UNITS = "/etc/systemd/system";
/** Units there end with the next boot. */
export const RUNTIME_UNITS = "/run/systemd/system";

/** systemd-escape(1), for the characters that a pool's name can have. */
export function unitName(pool: string): string {
  return `${pool.slice(1).replaceAll("-", "\\x2d").replaceAll("/", "-")}.mount`;
}

/** The texts of all units for mount points below /vms/ds, whoever has written them. */
export async function readPoolUnits(): Promise<readonly string[]> {
  const entries = await unlessMissing(Array.fromAsync(Deno.readDir(LASTING_UNITS))) ?? [];
  const units = entries.filter(({ name }) => /^vms-ds-.*\.mount$/.test(name));
  return await Promise.all(units.map(async ({ name }) => await readIfAny(`${LASTING_UNITS}/${name}`) ?? ""));
}

export function readPoolUnit(pool: string, directory: string = LASTING_UNITS): Promise<string | undefined> {
  return readIfAny(`${directory}/${unitName(pool)}`);
}

export function writePoolUnit(pool: string, text: string, directory: string = LASTING_UNITS): void {
  using files = UserFiles.open();
  files.makeDirectory(directory, 0o755);
  files.replace(`${directory}/${unitName(pool)}`, text, { mode: 0o644, owner: 0 });
}

export function removePoolUnit(pool: string, directory: string = LASTING_UNITS): void {
  using files = UserFiles.open();
  files.remove(`${directory}/${unitName(pool)}`);
}
