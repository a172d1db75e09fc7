// SPDX-License-Identifier: GPL-2.0-or-later
import { PosixError } from "./errno.ts";
import type { Files } from "./files.ts";

/**
 * A directory tree on shared storage (/vms). Names in it cannot lead elsewhere: they must not contain "..",
 * and no directory on the way to a file may be a symbolic link.
 *
 * The check is done by path and before the use, not by openat2(2) with a directory handle. libc calls on the
 * thread pool lose their errno, and Deno's own file functions, libvirt and QEMU only take paths anyway. So
 * this protects against mistakes and stray links, but not against root on another host of the cluster who
 * swaps a directory within a millisecond. The mount option `nosymfollow` does, for all of these programs.
 */
export class Tree {
  constructor(readonly root: string, readonly files: Files) {}

  /**
   * The absolute path of a name in the tree.
   * @throws PosixError EINVAL unless the name is plain, like `a/b/c`
   */
  at(name: string): string {
    for (const part of name.split("/")) {
      if (part === "" || part === "." || part === ".." || part.includes("\0")) {
        throw new PosixError("EINVAL", `"${name}" is not a plain name below ${this.root}`, "invalid");
      }
    }
    return `${this.root}/${name}`;
  }

  /**
   * Checks a directory of the tree ("" is the root). Returns the parts of its path that do not exist,
   * outermost first.
   *
   * @throws PosixError ENOENT if the root does not exist, ELOOP for a symbolic link and ENOTDIR for another
   * file on the way
   */
  async missing(directory: string): Promise<readonly string[]> {
    const parts = directory === "" ? [] : directory.split("/");
    const names = parts.map((_, index) => parts.slice(0, index + 1).join("/"));
    const paths = names.map((name) => this.at(name));
    const [root, ...found] = await this.files.lstatDown([this.root, ...paths]);
    if (!root) {
      throw new PosixError(
        "ENOENT",
        `"${this.root}" does not exist: is the shared storage mounted?`,
        "storage",
      );
    }
    for (const [index, path] of paths.entries()) {
      const facts = found[index];
      if (!facts) return names.slice(index);
      if (facts.isSymlink) throw new PosixError("ELOOP", `"${path}" is a symbolic link`, "storage");
      if (!facts.isDirectory) throw new PosixError("ENOTDIR", `"${path}" is not a directory`, "storage");
    }
    return [];
  }

  /**
   * The names of the directories in a directory of the tree, or none if it does not exist.
   * @throws like {@link missing}
   */
  async directories(directory: string): Promise<string[]> {
    if ((await this.missing(directory)).length > 0) return [];
    return await this.files.directories(this.at(directory));
  }

  /**
   * Creates a directory of the tree durably, with its missing parents but without the root.
   * @throws like {@link missing}
   */
  async make(directory: string, mode: number): Promise<void> {
    for (const name of await this.missing(directory)) await this.files.mkdir(this.at(name), mode);
  }
}
