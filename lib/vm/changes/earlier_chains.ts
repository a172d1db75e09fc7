// SPDX-License-Identifier: GPL-2.0-or-later
/** What an undo needs for the disks to which other tools have given an overlay or a name of their own. */
import { declaredChain, layersOver } from "../../domain_xml/checks/disk_files.ts";
import { readStreams } from "../../domain_xml/copies/streams.ts";
import { withFormerPaths } from "../../domain_xml/disk_history.ts";
import { withSwitchedDisk } from "../../domain_xml/identities.ts";
import { type ChainFile, withChain } from "../../domain_xml/whole_chains.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { mention, type MessageLike, msg } from "../../model/message.ts";
import { diskRef, hasForeignExtension } from "../../model/storage/disk_ref.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { allDisks, isWritten, type Vmdef } from "../../model/vm.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { MovingOverlays } from "./deleted_overlays.ts";

/** Dependencies of {@link earlierChains}. */
export interface EarlierChainOptions {
  readonly storage: Pick<Storage, "paths" | "trash">;
  readonly owners: Pick<DiskOwners, "users">;
}

interface EarlierFile extends ChainFile {
  /** The path that it had. `file` is the one that it gets. */
  readonly original: string;
  readonly isTrashed: boolean;
}

/** A disk that returns. */
export interface EarlierChain {
  readonly id: string;
  readonly top: EarlierFile;
  /** Its backing files, the nearest first. */
  readonly bases: readonly EarlierFile[];
}

/**
 * Those of the returning disks that a request could not attach.
 * @param paths where the entry's files go whose own paths are taken
 * @throws VirtxError conflict: one of them would not have the data that it had
 */
export async function earlierChains(
  o: EarlierChainOptions,
  entry: TrashEntry,
  present: Vmdef,
  disks: readonly { readonly id: string; readonly earlier: string }[],
  paths: Readonly<Record<string, string>>,
): Promise<readonly EarlierChain[]> {
  const oldXml = entry.info?.replaced?.oldXml ?? "";
  // The overlays of virtxd itself return like any disk.
  const isOwn = (path: string): boolean =>
    layersOver(oldXml, path).length > 0 || readStreams(oldXml).streams.some((stream) => stream.path === path);
  const placed = ({ file, format }: ChainFile): EarlierFile => ({
    file: paths[file] ?? file,
    format,
    original: file,
    isTrashed: isKept(entry, file),
  });
  const chains: EarlierChain[] = [];
  for (const { id, earlier } of disks) {
    const path = Object.keys(paths).find((original) => paths[original] === earlier) ?? earlier;
    if (!diskRef(path).inFilePool || isOwn(path)) continue;
    const [top, ...bases] = (await wholeChain(o, entry, declaredChain(oldXml, path))).map(placed);
    if (!top || !hasForeignExtension(path) && bases.every(({ file }) => isImageFile(file))) continue;
    for (const file of [top, ...bases]) await requireAsItWas(o, entry, present, top, file);
    chains.push({ id, top, bases });
  }
  return chains;
}

/** Gives the disks their formats and backing files, and keeps them the same disks after a merge. */
export function withEarlierChains(xml: string, chains: readonly EarlierChain[]): string {
  return chains.reduce((edited, { id, top, bases }) => {
    const earlier = bases.map(({ file }) => file).filter((file) => !isImageFile(file));
    const switched = withSwitchedDisk(withChain(edited, top, bases), { path: top.file, earlier });
    // Only a disk's own files have gone to the trash with it, and may do so again.
    const own = bases.filter(({ isTrashed }) => isTrashed).map(({ file }) => ({ id, path: file }));
    return withFormerPaths(switched, own.toReversed());
  }, xml);
}

/** The overlays whose headers name a path that their backing file does not get back. */
export function overlaysOnMovedFiles(chains: readonly EarlierChain[]): MovingOverlays {
  return new Map(chains.flatMap(({ top, bases }) =>
    bases.flatMap(({ file, original, format }, at) => {
      const base = { path: original, format: format === "raw" ? "raw" : "qcow2", isRelative: false } as const;
      return file === original ? [] : [[(bases[at - 1] ?? top).original, base] as const];
    })
  ));
}

/** libvirt only names the backing files after a snapshot of a running guest, so the headers tell the rest. */
async function wholeChain(
  { storage }: EarlierChainOptions,
  entry: TrashEntry,
  declared: readonly ChainFile[],
): Promise<readonly ChainFile[]> {
  const trashedBases = await storage.trash.basesIn(entry);
  const baseOf = async (file: string): Promise<ChainFile | undefined> => {
    if (isKept(entry, file)) {
      const base = trashedBases.get(file);
      return base && { file: base.path, format: base.format };
    }
    const base = await storage.paths.backingFile(file).catch(ignoring("invalid"));
    return base && { file: base.path, format: base.isRaw ? "raw" : "qcow2" };
  };
  const chain = [...declared];
  for (let last = chain.at(-1); last?.format === "qcow2" && diskRef(last.file).inFilePool;) {
    const base = await baseOf(last.file);
    if (base === undefined || chain.some(({ file }) => file === base.file)) break;
    chain.push(base);
    last = base;
  }
  return chain;
}

/** Nothing has protected the files that stayed outside the trash, and a write to one ruins those above it. */
async function requireAsItWas(
  { storage, owners }: EarlierChainOptions,
  { info }: TrashEntry,
  present: Vmdef,
  top: EarlierFile,
  { file, format, original, isTrashed }: EarlierFile,
): Promise<void> {
  const disk = msg`the earlier disk "${mention.path(top.original)}"`;
  const what = file === top.file ? disk : msg`the backing file "${mention.path(original)}" of ${disk}`;
  const refusal = (why: MessageLike): VirtxError =>
    new VirtxError("conflict", msg`${what} ${why}; --files-only restores what the trash has, for virsh`);
  // Whoever can write to the storage can write an entry, and must not get files of the host that way.
  if (!diskRef(file).inFilePool || file.split("/").includes("..")) throw refusal(msg`is in no pool`);
  if (format !== "qcow2" && format !== "raw") throw refusal(msg`is neither qcow2 nor raw`);
  if (isTrashed || info === undefined) return;
  const modifiedAt = await storage.paths.modifiedAt(file);
  if (modifiedAt === undefined) throw refusal(msg`is gone`);
  if (isImageFile(file)) return;
  if (allDisks(present).some((disk) => isWritten(disk) && disk.path === file)) {
    throw refusal(msg`is a disk of the VM by now`);
  }
  const writer = (await owners.users([file], info.vm, "write")).get(file);
  if (writer !== undefined) throw refusal(msg`belongs to ${writer}`);
  if (Math.floor(modifiedAt) > info.deletedAt) throw refusal(msg`has been changed or replaced since`);
}

function isKept({ files }: TrashEntry, file: string): boolean {
  return files.some(({ path, state }) => path === file && state === "kept");
}
