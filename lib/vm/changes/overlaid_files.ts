// SPDX-License-Identifier: GPL-2.0-or-later
import { normalize } from "node:path/posix";
import { declaredChain } from "../../domain_xml/checks/disk_files.ts";
import { formerDiskPaths } from "../../domain_xml/disk_history.ts";
import { foreignBasesOf } from "../../domain_xml/foreign_bases.ts";
import { ignoring } from "../../model/error.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { allDisks, type Disk, type FormerPath, isWritten, type Vmdef } from "../../model/vm.ts";
import type { ImageReach } from "../../storage/image_reach.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";

/**
 * The files on which other tools have put overlays, by the disk that each overlay now is. libvirt only writes
 * them into the definition for a snapshot of a running guest, so otherwise the overlay's header tells.
 */
export async function overlaidFiles(
  reach: Pick<ImageReach, "chain">,
  xml: string,
  disks: readonly Disk[],
): Promise<readonly FormerPath[]> {
  const basesOf = async (path: string): Promise<readonly string[]> => {
    const declared = foreignBasesOf(xml, path);
    const last = declared.at(-1) ?? path;
    if (!diskRef(last).inFilePool) return declared;
    // A guest can write any header into a raw file.
    if (declaredChain(xml, path).find(({ file }) => file === last)?.format !== "qcow2") return declared;
    const chain = await reach.chain(last, true).catch(ignoring("conflict", "invalid")) ?? [];
    const named = chain.slice(1).map((file) => normalize(file.path));
    return [...declared, ...named.filter((file) => !isImageFile(file))];
  };
  const found = await Promise.all(
    disks.filter(isWritten).map(async ({ id = "", path }) =>
      (await basesOf(path)).map((base) => ({ id, path: base }))
    ),
  );
  return found.flat();
}

/** Dependencies of {@link ownOverlaidFiles}. */
export interface OwnFilesOptions {
  readonly storage: { readonly reach: Pick<ImageReach, "chain"> };
  readonly owners: Pick<DiskOwners, "unrecorded">;
}

/**
 * Those of the {@link overlaidFiles} that hold a disk's earlier writes, the nearest first: down to the last
 * that is known to have been the VM's own. A template that somebody has put a disk on never was.
 * @param had files that were its disks, beside those in its records
 */
export async function ownOverlaidFiles(
  { storage, owners }: OwnFilesOptions,
  { uuid, xml, def }: { readonly uuid: string; readonly xml: string; readonly def: Vmdef },
  had: readonly string[] = [],
): Promise<readonly FormerPath[]> {
  const disks = allDisks(def);
  const bases = await overlaidFiles(storage.reach, xml, disks);
  if (bases.length === 0) return [];
  const inPools = bases.map(({ path }) => path).filter((path) => diskRef(path).inFilePool);
  const unrecorded = await owners.unrecorded(uuid, inPools);
  const own = new Set([
    ...had,
    ...formerDiskPaths(xml, def).map(({ path }) => path),
    ...inPools.filter((path) => !unrecorded.includes(path)),
  ]);
  // A file that several of its disks have or build on is no part of one of them.
  const isShared = ({ id, path }: FormerPath): boolean =>
    [...disks, ...bases].some((other) => other.path === path && other.id !== id);
  return [...Map.groupBy(bases, ({ id }) => id).values()].flatMap((chain) =>
    chain.slice(0, chain.findLastIndex((base) => own.has(base.path) && !isShared(base)) + 1)
  );
}
