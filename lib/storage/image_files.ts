// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { isBelow, isOwn, OWN_DIRECTORY, SEEDS_ROOT, VARIABLES_ROOT } from "../model/paths.ts";
import { hasForeignExtension } from "../model/storage/disk_ref.ts";
import { isSnapshotFile } from "../model/storage/snapshot.ts";
import { errnoCode } from "../posix/errno.ts";
import type { Files } from "../posix/files.ts";
import type { Tree } from "../posix/tree.ts";
import { type FileMark, markOf } from "./drivers/file_mark.ts";
import { locateDisk, nameBelowRoot, pathOf, splitName } from "./location.ts";
import type { FileSystemFacts } from "../posix/structs.ts";

/** QEMU has to pass through the directory. */
export const IMAGE_DIRECTORY_MODE = 0o755;

/**
 * Works on single files below /vms/ds: tells which file a name belongs to, and adds and removes names so that
 * no other file is lost.
 */
export class ImageFiles {
  readonly #tree: Tree;

  /** @param tree /vms/ds */
  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /**
   * Identifies the file at a path, or returns undefined if there is none.
   * @throws VirtxError invalid: it is not a regular file
   */
  async mark(path: string): Promise<FileMark | undefined> {
    const { name, directory } = deletableAt(path);
    if ((await this.#tree.missing(directory)).length > 0) return undefined;
    const file = this.#tree.at(name);
    const facts = await this.#files.lstat(file);
    if (facts === undefined) return undefined;
    if (!facts.isFile) throw new VirtxError("invalid", msg`it is not a regular file`);
    return await this.markAt(file);
  }

  /** Identifies the existing file at an absolute path. */
  async markAt(path: string): Promise<FileMark> {
    const identity = await this.#files.identity(path);
    if (identity === undefined) {
      throw new VirtxError("storage", msg`the storage does not report which file it is`);
    }
    return markOf(identity);
  }

  /** Whether two existing paths are names of one file. */
  async isOne(path: string, other: string): Promise<boolean> {
    const [one, two] = await Promise.all([this.#files.identity(path), this.#files.identity(other)]);
    return one !== undefined && one.device === two?.device && one.inode === two.inode;
  }

  /**
   * Adds a name with link(2). The file may have that name already, because of a crash or of an answer that
   * NFS lost.
   * @returns false if it had it already
   */
  async link(file: string, to: string): Promise<boolean> {
    try {
      await this.#files.link(file, to);
      return true;
    } catch (error) {
      if (errnoCode(error) !== "EEXIST" || !await this.isOne(file, to)) throw error;
      return false;
    }
  }

  /**
   * Removes the directories that a file has left empty, but not /vms/ds itself. A directory with a mounted
   * file system cannot be removed.
   */
  async prune(directory: string): Promise<void> {
    for (let at = directory; at !== "" && pathOf(at) !== VARIABLES_ROOT; at = splitName(at).directory) {
      if (!await this.#files.rmdirIfEmpty(this.#tree.at(at))) return;
    }
  }

  /**
   * The mount point of a directory's file system, or an empty text if it is that of /vms/ds. The directory
   * need not exist yet.
   */
  async poolOf(of: string): Promise<string> {
    const [missing] = await this.#tree.missing(of);
    const directory = missing === undefined ? of : splitName(missing).directory;
    const own = directory === "" ? undefined : await this.mountAt(directory);
    if (own === undefined || own === await this.mountAt("")) return "";
    let pool = directory;
    for (let at = splitName(directory).directory; at !== ""; at = splitName(at).directory) {
      if (await this.mountAt(at) !== own) break;
      pool = at;
    }
    return pool;
  }

  /**
   * Identifies the mount of a directory, if that exists. rename(2) crosses neither mounts nor devices: bind
   * mounts share a device, and btrfs subvolumes share a mount.
   */
  async mountAt(directory: string): Promise<string | undefined> {
    const found = await this.#files.mountedFile(
      directory === "" ? `${this.#tree.root}/.` : this.#tree.at(directory),
    );
    return found && `${found.mountId} ${found.device}`;
  }

  /** The size and the free space of a pool, see {@link poolOf}, or undefined if they are unknown. */
  async fileSystem(pool: string): Promise<FileSystemFacts | undefined> {
    return await this.#files.fileSystem(pool === "" ? this.#tree.root : this.#tree.at(pool));
  }

  get #files(): Files {
    return this.#tree.files;
  }
}

/**
 * The location of a disk, of UEFI variables, or of a file of a snapshot below /vms/ds.
 * @throws VirtxError invalid: it is outside
 */
export function imageAt(path: string): { readonly name: string; readonly directory: string } {
  if ((isBelow(path, VARIABLES_ROOT) && path.endsWith(".fd")) || isSnapshotFile(path)) {
    const name = nameBelowRoot(path);
    return { name, directory: splitName(name).directory };
  }
  const location = locateDisk(path);
  if (location.kind === "file") return location;
  throw new VirtxError("invalid", msg`block devices are never deleted`);
}

/** Like {@link imageAt}, but with any extension: other tools name their overlays and copies as they like. */
export function deletableAt(path: string): { readonly name: string; readonly directory: string } {
  if (!hasForeignExtension(path) || isOwn(path) || isBelow(path, SEEDS_ROOT)) return imageAt(path);
  const name = nameBelowRoot(path);
  return { name, directory: splitName(name).directory };
}

/**
 * Makes a directory below `.virtxd` for files that QEMU opens. The trash may have made that for root alone.
 */
export async function makeForGuests(tree: Tree, directory: string): Promise<void> {
  await tree.make(directory, IMAGE_DIRECTORY_MODE);
  const own = tree.at(directory.slice(0, directory.indexOf(OWN_DIRECTORY)) + OWN_DIRECTORY);
  await tree.files.setAccess(own, IMAGE_DIRECTORY_MODE, undefined).catch((error) => {
    if (errnoCode(error) !== "EPERM") throw error; // somebody else has made it, and has chosen its mode
  });
}
