// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the disks in files that come from elsewhere. Nothing in such a file is trusted. */
import { VirtxError } from "../model/error.ts";
import type { Files } from "../posix/files.ts";
import { type Content, FOREIGN_START_BYTES, foreignFormat } from "./content.ts";
import { parseQcow2Header } from "./qcow2.ts";
import { filledUp, isTar, TAR_BLOCK, tarEntries, type TarEntry } from "./tar.ts";

/** The files of an OVA that are no disks (DMTF DSP0243 §5.1). */
const BESIDE_DISKS = /\.(ovf|mf|cert|nvram|iso)$/i;

/**
 * The image in a file, or the only one in an OVA.
 * @param file its real path
 * @throws VirtxError invalid
 */
export async function onlyDiskIn(files: Files, file: string): Promise<Content> {
  // A guest decides what its raw disk begins with.
  if (file.endsWith(".raw") && await sizeOf(files, file) > 0) return { file, format: "raw" };
  const entries = await archiveEntries(files, file);
  if (entries === undefined) return await diskAt(files, file);
  const [disk, ...others] = entries.filter(({ name }) => !BESIDE_DISKS.test(name));
  if (disk !== undefined && others.length === 0) return await diskAt(files, file, disk);
  throw new VirtxError(
    "invalid",
    "it is an archive, but not with exactly one disk; see virtx vm import-ova",
  );
}

/** The files in an archive, or undefined if it is none. @throws VirtxError invalid */
export async function archiveEntries(files: Files, file: string): Promise<readonly TarEntry[] | undefined> {
  const size = await sizeOf(files, file);
  const read = (offset: number) => files.readStart(file, TAR_BLOCK, offset);
  return isTar(await read(0)) ? await tarEntries(read, size) : undefined;
}

/** Checks the image that is a file, or a part of one. @throws VirtxError invalid */
export async function diskAt(files: Files, file: string, part?: TarEntry): Promise<Content> {
  const size = part?.size ?? await sizeOf(files, file);
  if (size === 0) throw new VirtxError("invalid", "it is empty");
  const start = await files.readStart(file, Math.min(size, FOREIGN_START_BYTES), part?.offset);
  const format = foreignFormat(start);
  if (format === "qcow2") parseQcow2Header(start, size);
  // QEMU wants whole sectors, and tar has filled the last one up.
  return { file, format, part: part && { offset: part.offset, size: filledUp(size) } };
}

async function sizeOf(files: Files, file: string): Promise<number> {
  const facts = await files.lstat(file);
  if (facts?.isFile) return facts.size;
  throw new VirtxError("invalid", facts ? "it is not a regular file" : "it does not exist");
}
