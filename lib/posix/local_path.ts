// SPDX-License-Identifier: GPL-2.0-or-later
/** Paths on the client's machine. Loading node:path would slow down the start of every command. */
import { IS_WINDOWS } from "./platform.ts";

/** Windows accepts both separators. Elsewhere a backslash is part of a name. */
export function withSlashes(path: string, isWindows: boolean = IS_WINDOWS): string {
  return isWindows ? path.replaceAll("\\", "/") : path;
}

export function isAbsolute(path: string, isWindows: boolean = IS_WINDOWS): boolean {
  return isWindows ? /^([a-z]:)?[\\/]/i.test(path) : path.startsWith("/");
}

/** Like dirname(3). A root, and ".", are their own parents. */
export function parentOf(path: string, isWindows: boolean = IS_WINDOWS): string {
  const slashed = withSlashes(path, isWindows);
  const [root = ""] = (isWindows ? /^(\/\/[^/]+\/[^/]+|[a-z]:)?\/?/i : /^\/?/).exec(slashed) ?? [];
  const names = slashed.slice(root.length).split("/").filter((name) => name !== "");
  return root + names.slice(0, -1).join("/") || ".";
}
