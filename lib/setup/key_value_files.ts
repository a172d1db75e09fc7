// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { type ChangedFiles, READABLE } from "./changed_files.ts";

/** Adds `key = value` lines to configuration files of libvirt and sanlock, and takes them out again. */

/** Stands above each line that was added. sanlock allows no comment behind a value. */
const MARK = "# Added by virtxd, and removed by virtxd leave:";

/** The values of a key, in their order and without comments. libvirt uses the first, sanlock the last. */
export function valuesOf(text: string, key: string): readonly string[] {
  const lines = text.matchAll(new RegExp(`^[ \\t]*${key}[ \\t]*=([^#\\n]*)`, "gm"));
  return Array.from(lines, ([, value = ""]) => value.trim().replaceAll("'", '"'));
}

/** Appends the settings whose keys the text lacks. */
export function withSettings(text: string, settings: Readonly<Record<string, string>>): string {
  const added = Object.entries(settings).filter(([key]) => valuesOf(text, key).length === 0)
    .map(([key, value]) => `${MARK}\n${key} = ${value}\n`).join("");
  return text + (added === "" || text === "" || text.endsWith("\n") ? "" : "\n") + added;
}

/** Removes what {@link withSettings} has added. */
export function withoutOurSettings(text: string): string {
  return text.replaceAll(new RegExp(`^${MARK}\\n.*\\n?`, "gm"), "");
}

/**
 * Changes the text of a file, which keeps its permissions. A missing file and an empty text are the same.
 * @returns whether it has changed
 */
export async function edit(
  files: ChangedFiles,
  path: string,
  change: (text: string) => string,
): Promise<boolean> {
  const before = await readIfAny(path) ?? "";
  const text = change(before);
  if (text === before) return false;
  const mode = (await unlessMissing(Deno.stat(path)))?.mode ?? READABLE;
  await (text === "" ? files.remove(path) : files.write(path, text, mode & 0o777));
  return true;
}
