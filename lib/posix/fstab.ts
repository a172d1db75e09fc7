// SPDX-License-Identifier: GPL-2.0-or-later
/** The mounts that fstab(5) lists. */
import { unescapeMountField } from "./mounts.ts";

export const FSTAB = "/etc/fstab";

export interface FstabEntry {
  /** Without a slash at its end. */
  readonly path: string;
  readonly options: readonly string[];
}

/** The entries in the text of {@link FSTAB}, in their order. */
export function fstabEntries(text: string): readonly FstabEntry[] {
  return text.split("\n").flatMap((line) => {
    const [device = "", target, , options = ""] = line.trim().split(/\s+/);
    if (device.startsWith("#") || target === undefined) return [];
    const path = unescapeMountField(target).replace(/\/+/g, "/").replace(/(?<=.)\/$/, "");
    return [{ path, options: options.split(",") }];
  });
}
