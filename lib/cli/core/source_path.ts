// SPDX-License-Identifier: GPL-2.0-or-later
import { posix, resolve } from "node:path";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { withSlashes } from "../../posix/local_path.ts";

/** The absolute path of a file on shared storage or this machine. Only the latter gets a drive letter. */
export function sourcePath(typed: string): string {
  return isBelow(posix.normalize(typed), IMAGES_ROOT) ? posix.resolve(typed) : withSlashes(resolve(typed));
}
