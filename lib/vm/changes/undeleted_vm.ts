// SPDX-License-Identifier: GPL-2.0-or-later
/** What a deleted VM becomes when it leaves the trash under another name, or with fewer devices. */
import type { DomainContext } from "../../domain_xml/context.ts";
import { cloneXml } from "../../domain_xml/copies/clone.ts";
import { withMovedDisks } from "../../domain_xml/copies/moved_disks.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { editDomainXml } from "../../domain_xml/edit/edit.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { parseSummary } from "../../domain_xml/summary.ts";
import { inherited, withOwnIdentity } from "../../model/definition/second_vm.ts";
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { newNameProblem } from "../../model/definition/validate.ts";
import type { Firmware } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { joined, mention, type MessageLike, msg, safe } from "../../model/message.ts";
import { NAME_MAX } from "../../model/limits.ts";
import { networkAddress } from "../../model/network_pool.ts";
import { IMAGES_ROOT, isBelow, VARIABLES_ROOT } from "../../model/paths.ts";
import { nameProblem } from "../../model/rules.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { volumeName } from "../../model/storage/volume.ts";
import { pathOf, splitName } from "../../storage/location.ts";
import type { TrashedFile, TrashInfo } from "../../storage/trash_info.ts";
import { withoutNics } from "../../model/definition/without_nics.ts";
import { withDiskHistory } from "../../domain_xml/disk_history.ts";
import { editWithEarlierDisks } from "../../domain_xml/edit/earlier_disks.ts";
import { allDisks, type CustomField, type Net } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import type { LeftDisks } from "./left_disks.ts";
import { vmDirectory } from "../../model/definition/new_paths.ts";
import type { Pools } from "../../storage/pools.ts";
import type { Mode } from "../../model/dry_run.ts";

type Paths = Readonly<Record<string, string>>;

/** How a deleted VM returns. */
export interface Undeletion extends Mode {
  /** The definition with its passwords, if they are known. */
  readonly secretXml?: string | undefined;
  /**
   * The paths that had no file before the disks were restored. If the definition of another VM has such a
   * path, that VM never had the disk, and can no longer start with it. In a dry run they still have none.
   */
  readonly free?: readonly string[];
  /** Gives the VM its UEFI variables and TPM state, once no other host can define it. */
  readonly giveState?: () => Promise<undefined>;
  /** Takes the warnings of its plan. */
  readonly warn?: (warning: MessageLike) => void;
}

/**
 * The paths of a deleted VM's files for a new name, by the old ones. Each stays in its pool. If an
 * earlier VM of that name has left files in the way, the directory gets the start of the entry's ID.
 * @throws VirtxError invalid: no VM or directory can have the name
 */
export async function pathsForName(
  { files, target }: Pick<TrashInfo, "files" | "target">,
  { name, entry }: { readonly name: string; readonly entry: string },
  exists: (path: string) => Promise<boolean>,
  pools: Pick<Pools, "takenFor">,
): Promise<Paths> {
  const isDirectory = !name.includes("/") && !name.startsWith(".");
  const problem = nameProblem(name, NAME_MAX) ?? newNameProblem(name) ??
    (isDirectory ? undefined : msg`must not have a "/" or begin with ".", since it also names a directory`);
  if (problem) throw new VirtxError("invalid", msg`The name ${JSON.stringify(name)} ${safe(problem)}`);
  const usual = await pathsIn(name, files, pools);
  const apart = await pathsIn(`${name.slice(0, NAME_MAX - 9)}-${entry.slice(0, 8)}`, files, pools);
  // An interrupted restore has put its own files there.
  const begun = [usual, apart].find((paths) =>
    Object.entries(paths).some(([from, to]) => target?.paths[from] === to)
  );
  if (begun) return begun;
  const taken = await Promise.all(Object.values(usual).map(exists));
  return taken.includes(true) ? apart : usual;
}

async function pathsIn(
  name: string,
  files: readonly TrashedFile[],
  pools: Pick<Pools, "takenFor">,
): Promise<Paths> {
  const disks = files.filter(({ path }) => !isBelow(path, VARIABLES_ROOT));
  const areNamesUnique = new Set(disks.map(({ path }) => splitName(path).base)).size === disks.length;
  const volumes = disks.map(({ path }) => path).filter(inNetworkPool);
  return Object.fromEntries(
    await Array.fromAsync(disks, async ({ path, pool }) => {
      if (volumes.includes(path)) {
        return [path, `${networkAddress(path).poolPath}/${volumeName(name, volumes.indexOf(path))}`];
      }
      const root = pool === "" ? IMAGES_ROOT : pathOf(pool);
      const directory = vmDirectory(name, root, await pools.takenFor(name, root));
      return [path, `${directory}/${areNamesUnique ? splitName(path).base : path.slice(root.length + 1)}`];
    }),
  );
}

export interface Renaming {
  readonly name: string;
  readonly paths: Paths;
  /** Set if another VM has its UUID. It then gets its own addresses too, like a clone. */
  readonly newUuid: string | undefined;
  readonly context: (firmware: Firmware) => DomainContext;
}

/** The definition of a deleted VM with another name and other paths. Its snapshots stay. */
export function renamedXml(xml: string, { name, paths, newUuid, context }: Renaming): string {
  const own = newUuid === undefined ? xml : cloneXml(xml, newUuid);
  const { def } = parseDomainXml(xml);
  const kept = newUuid === undefined && name === def.name ? def : inherited(def, "copy");
  const wanted = newUuid === undefined ? { ...kept, name } : withOwnIdentity(kept, name);
  const edited = editDomainXml(
    own,
    withRemovedSettings(
      wanted,
      parseDomainXml(own).def,
    ),
    context(def.firmware),
  );
  return withMovedDisks(edited, readTree(xml), paths);
}

/** See {@link withoutNics}. */
export function xmlWithoutNics(xml: string, macs: readonly string[], context: Renaming["context"]): string {
  if (macs.length === 0) return xml;
  const { def } = parseDomainXml(xml);
  return editDomainXml(xml, withRemovedSettings(withoutNics(def, macs), def), context(def.firmware));
}

/** The definition of a deleted VM with other tags. */
export function xmlWithTags(
  xml: string,
  retag: (custom: readonly CustomField[]) => readonly CustomField[],
  context: Renaming["context"],
): string {
  const earlier = parseSummary(xml).custom;
  const custom = retag(earlier);
  if (isSameData(custom, earlier)) return xml;
  const { def } = parseDomainXml(xml);
  return editDomainXml(xml, { ...def, custom }, context(def.firmware));
}

/** The definition of a deleted VM with other settings for its NICs. */
export function xmlWithNets(xml: string, nets: readonly Net[], context: Renaming["context"]): string {
  const { def } = parseDomainXml(xml);
  return editDomainXml(xml, { ...def, nets }, context(def.firmware));
}

/** Follows the disks that have moved, and leaves out the others. @throws VirtxError conflict: none is left */
export function xmlWithLeftDisks(
  xml: string,
  changes: LeftDisks["changes"],
  context: Renaming["context"],
): string {
  if (changes.size === 0) return xml;
  const { def } = parseDomainXml(xml);
  const [osdisk, ...disks] = allDisks(def).flatMap((disk) => {
    const path = changes.has(disk.path) ? changes.get(disk.path) : disk.path;
    return path === undefined ? [] : [{ ...disk, path }];
  });
  if (osdisk === undefined) {
    const paths = joined([...changes.keys()].map((path) => msg`"${mention.path(path)}"`), ", ");
    const why = msg`all its disks are gone, or other VMs' by now: ${paths}`;
    throw new VirtxError("conflict", msg`Cannot restore VM "${def.name}": ${why}`);
  }
  return withDiskHistory(editWithEarlierDisks(xml, { ...def, osdisk, disks }, context(def.firmware)), xml);
}
