// SPDX-License-Identifier: GPL-2.0-or-later
import { errnoCode } from "./errno.ts";

/** How many files one request looks at. A long request would look like storage that hangs. */
export const ENTRIES_PER_REQUEST = 100;

/** A regular file in a directory. */
export interface DirectoryEntry {
  readonly name: string;
  /** The space that it takes on the storage. */
  readonly bytes: number;
  readonly links: number;
  readonly inode: number;
  /** UTC milliseconds on the storage's clock. */
  readonly modifiedAt: number;
}

/** The result of Files.entries. Symbolic links and special files are left out. */
export interface DirectoryEntries {
  readonly files: readonly DirectoryEntry[];
  /** The names of further files, which were not looked at. */
  readonly rest: readonly string[];
  /** Only their names: one may be the mount point of storage that hangs. */
  readonly directories: readonly string[];
}

/** See Files.entries. On NFS, READDIRPLUS has already fetched what lstat(2) asks for. */
export async function directoryEntries(
  directory: string,
  only: readonly string[] | undefined,
): Promise<DirectoryEntries> {
  const names = [...only ?? []];
  const directories: string[] = [];
  for await (const { name, isFile, isDirectory } of only ? [] : Deno.readDir(directory)) {
    if (isFile) names.push(name);
    else if (isDirectory) directories.push(name);
  }
  const files: DirectoryEntry[] = [];
  for (const name of names.slice(0, ENTRIES_PER_REQUEST)) {
    const info = await Deno.lstat(`${directory}/${name}`).catch((error) => {
      if (errnoCode(error) !== "ENOENT") throw error;
    });
    if (!info?.isFile) continue;
    files.push({
      name,
      bytes: info.blocks === null ? info.size : 512 * info.blocks,
      links: info.nlink ?? 1,
      inode: info.ino ?? 0,
      modifiedAt: info.mtime?.getTime() ?? 0,
    });
  }
  return { files, rest: names.slice(ENTRIES_PER_REQUEST), directories };
}
