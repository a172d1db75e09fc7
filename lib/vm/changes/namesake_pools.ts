// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the new files that a VM's name has led into a pool. */
import { isNamedAfter, parentOf } from "../../model/definition/new_paths.ts";
import { type FieldIssue, fieldIssue } from "../../model/error.ts";
import { mention, msg } from "../../model/message.ts";
import { coded } from "../../model/message_codes.ts";
import { isImportedCd } from "../../model/storage/ova.ts";
import { allDisks, isProvisioned, namedDisks, type Vmdef } from "../../model/vm.ts";
import type { Pools } from "../../storage/pools.ts";

/**
 * Only warnings, since the user may have written the path. Whoever generated it picks another directory; see
 * `takenPaths`.
 */
export async function namesakePoolWarnings(
  pools: Pick<Pools, "isMountPoint">,
  def: Vmdef,
  old: Vmdef | undefined,
): Promise<readonly FieldIssue[]> {
  const present = new Set(old && allDisks(old).map(({ path }) => path));
  const warnings: FieldIssue[] = [];
  for (const [name, disk] of namedDisks(def)) {
    const directory = parentOf(disk.path);
    const isNew = (isProvisioned(disk) || isImportedCd(disk)) && !present.has(disk.path);
    if (!isNew || !isNamedAfter(directory, def.name) || !await pools.isMountPoint(directory)) continue;
    const message = msg`disk "${mention.path(disk.path)}" goes into pool ${
      mention.path(directory)
    }, which is named like the VM`;
    warnings.push(fieldIssue(`${name}.path`, coded("in_namesake_pool", message)));
  }
  return warnings;
}
