// SPDX-License-Identifier: GPL-2.0-or-later
import { isPoolPath } from "../../model/definition/new_paths.ts";
import { type FieldIssue, orFailure, VirtxError } from "../../model/error.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import type { Library } from "./base.ts";
import { invalidDefinition } from "./read.ts";

/**
 * Refuses a file's mistyped `pool`, which a host would create as a directory of the default pool.
 * @param old a VM may keep the directories that it has
 * @throws VirtxError invalid
 */
export async function requirePools(
  file: unknown,
  where: string,
  library: Library,
  old?: Vmdef,
): Promise<void> {
  const { osdisk, disks } = Object(file);
  const issues: FieldIssue[] = [];
  for (const [position, entry] of [osdisk, ...[disks].flat()].entries()) {
    const { pool, name } = Object(entry);
    if (typeof pool !== "string" || !isPoolPath(pool) || !isBelow(pool, IMAGES_ROOT)) continue;
    if (old && allDisks(old).some(({ path, label }) => isBelow(path, pool) || name && label === name)) {
      continue;
    }
    const message = await whyNoPool(pool, library);
    if (message) {
      issues.push({ field: position === 0 ? "osdisk.pool" : `disks[${position - 1}].pool`, message });
    }
  }
  if (issues.length > 0) throw invalidDefinition(where, issues);
}

/** A directory in a pool other than the default one is on the storage that it names. */
async function whyNoPool(path: string, library: Library): Promise<string | undefined> {
  const found = await orFailure(library.poolPath(path));
  if (!(found instanceof VirtxError) || found.code !== "no_such_pool") return undefined;
  const parent = path.slice(0, path.lastIndexOf("/"));
  if (isBelow(parent, IMAGES_ROOT) && await whyNoPool(parent, library) === undefined) return undefined;
  return `cannot be used: ${found.message.replace(/^--disk pool: /, "")}`;
}
