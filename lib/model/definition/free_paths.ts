// SPDX-License-Identifier: GPL-2.0-or-later
import type { FieldIssue } from "../error.ts";
import { isImportedCd } from "../storage/ova.ts";
import {
  allDisks,
  type Disk,
  type FormerPath,
  isProvisioned,
  namedDisks,
  ownsStorage,
  type Vmdef,
} from "../vm.ts";
import { messageAt } from "../message.ts";
import { hasCode } from "../message_codes.ts";
import { asTaken, fileName, parentOf, vmDirectory } from "./new_paths.ts";

const ATTEMPTS_MAX = 32;
const NUMBER = /(?<=[/.]disk)\d{1,4}(?=(\.qcow2|\.raw)?$)|\d{1,4}(?=\.iso$)/;

/** What a host's dry run says about a definition. */
export interface Findings {
  readonly obstacles: readonly Pick<FieldIssue, "field">[];
  readonly warnings: readonly FieldIssue[];
}

/** Makes a dry run. It resolves to undefined if no host can tell. */
export type PathCheck = (def: Vmdef) => Promise<Findings | undefined>;

/** Whether a warning says that a new file would be in a pool only because the VM has that pool's name. */
export function isInNamesakePool(warning: FieldIssue): boolean {
  return hasCode(messageAt(warning, "message"), "in_namesake_pool");
}

/**
 * The paths that new disks must avoid: those of the VM, and files that only the host knows of, such as a
 * disk that was removed from the VM and kept. A pool with the VM's name is among them; see {@link asTaken}.
 * @param define builds the definition, with generated paths that are not among `taken`
 * @param former the former paths of the VM's disks, which still mean those disks in older files
 */
export async function takenPaths(
  old: Vmdef | undefined,
  define: (taken: ReadonlySet<string>) => Vmdef | Promise<Vmdef>,
  check: PathCheck,
  former: readonly FormerPath[] = [],
): Promise<ReadonlySet<string>> {
  const own = [...old ? allDisks(old) : [], ...former].map(({ path }) => path);
  const taken = new Set(own);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const def = await define(taken);
    const added = namedDisks(def).filter(([, disk]) =>
      (ownsStorage(disk) || isImportedCd(disk)) && !taken.has(disk.path)
    );
    const { obstacles = [], warnings = [] } = (added.length === 0 ? undefined : await check(def)) ?? {};
    const misplaced = warnings.filter(isInNamesakePool).map(({ field }) => field);
    const pools = added.filter(([name]) => misplaced.includes(`${name}.path`))
      .map(([, { path }]) => asTaken(parentOf(path))).filter((pool) => !taken.has(pool));
    for (const pool of pools) taken.add(pool);
    // The obstacles may be those of the wrong pool.
    if (pools.length > 0) continue;
    const refused = added.filter(([name]) => obstacles.some(({ field }) => field === `${name}.path`));
    if (refused.length === 0) return taken;
    for (const [, { path }] of refused) taken.add(path);
  }
  return new Set(own); // the name is not the problem, and the update will say what is
}

/**
 * The disks of a new VM that may get another number or directory.
 * @param typed what the user wrote about disks. Paths in it are kept
 */
export function generatedDisks(def: Vmdef, typed: readonly string[]): readonly Disk[] {
  return allDisks(def).filter((disk) =>
    (isProvisioned(disk) || isImportedCd(disk)) && !typed.some((text) => text.includes(disk.path))
  );
}

/**
 * Renumbers the disks of a new VM whose generated paths are in use, for example by a VM that was renamed, and
 * takes them out of a pool that has the VM's name.
 * @param typed see {@link generatedDisks}
 * @param avoided paths that no disk gets by a new number
 */
export async function withFreeNumbers(
  def: Vmdef,
  typed: readonly string[],
  check: PathCheck,
  avoided: readonly string[] = [],
): Promise<Vmdef> {
  const generated = generatedDisks(def, typed);
  const define = (taken: ReadonlySet<string>): Vmdef => {
    const used = new Set([
      ...taken,
      ...allDisks(def).filter((disk) => !generated.includes(disk)).map(({ path }) => path),
    ]);
    const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) => {
      if (!generated.includes(disk)) return disk;
      const directory = parentOf(disk.path);
      const wanted = taken.has(asTaken(directory))
        ? `${vmDirectory(def.name, parentOf(directory), taken)}/${fileName(disk.path)}`
        : disk.path;
      let path = wanted;
      const isFree = (): boolean => !used.has(path) && (path === disk.path || !avoided.includes(path));
      for (let next = 0; NUMBER.test(wanted) && !isFree(); next++) {
        path = wanted.replace(NUMBER, String(next));
      }
      used.add(path);
      return { ...disk, path };
    });
    return { ...def, osdisk, disks };
  };
  return generated.length === 0 ? def : define(await takenPaths(undefined, define, check));
}
