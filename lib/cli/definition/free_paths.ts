// SPDX-License-Identifier: GPL-2.0-or-later
import type { FieldIssue } from "../../model/error.ts";
import { allDisks, namedDisks, ownsStorage, type Vmdef } from "../../model/vm.ts";

const ATTEMPTS_MAX = 32;

/**
 * The paths that new disks must avoid: those of the VM, and files that only the host knows of, such as a
 * disk that was removed from the VM and kept.
 * @param define builds the definition, with generated paths that are not among `taken`
 * @param check returns the obstacles of a dry run
 */
export async function takenPaths(
  old: Vmdef,
  define: (taken: ReadonlySet<string>) => Vmdef | Promise<Vmdef>,
  check: (def: Vmdef) => Promise<readonly Pick<FieldIssue, "field">[]>,
): Promise<ReadonlySet<string>> {
  const own = allDisks(old).map(({ path }) => path);
  const taken = new Set(own);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const def = await define(taken);
    const added = namedDisks(def).filter(([, disk]) => ownsStorage(disk) && !taken.has(disk.path));
    const obstacles = added.length === 0 ? [] : await check(def);
    const refused = added.filter(([name]) => obstacles.some(({ field }) => field === `${name}.path`));
    if (refused.length === 0) return taken;
    for (const [, { path }] of refused) taken.add(path);
  }
  return new Set(own); // the name is not the problem, and the update will say what is
}
