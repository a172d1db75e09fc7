// SPDX-License-Identifier: GPL-2.0-or-later
import { UserFiles } from "../posix/user_files.ts";

/** Only root may access it. */
export const PRIVATE = 0o600;
/** Everybody may read it. */
export const READABLE = 0o644;

const ROOT = 0;

/** A file, or a symbolic link. */
type Before =
  | { readonly text: string; readonly mode: number; readonly owner: number }
  | { readonly target: string };

/** Changes files of this host, and restores them if the whole does not succeed. */
export class ChangedFiles implements Disposable {
  readonly #files = UserFiles.open();
  /** By path. Undefined if there was nothing. */
  readonly #before = new Map<string, Before | undefined>();
  /** Directories in which others may make files. */
  readonly #directories = new Set<string>();

  [Symbol.dispose](): void {
    this.#files[Symbol.dispose]();
  }

  /** Writes a file unless it has this content. Returns whether it was written. */
  async write(path: string, text: string, mode: number): Promise<boolean> {
    const before = await lookAt(path);
    if (before !== undefined && "text" in before && before.text === text && before.mode === mode) {
      return false;
    }
    this.#remember(path, before);
    const directory = path.slice(0, path.lastIndexOf("/"));
    this.#files.makeDirectory(directory, mode === PRIVATE ? 0o700 : 0o755);
    this.#files.replace(path, text, { mode, owner: ROOT });
    return true;
  }

  /** Makes a symbolic link if there is nothing at its path. Returns whether it was made. */
  async link(target: string, path: string): Promise<boolean> {
    if (await lookAt(path) !== undefined) return false;
    this.#remember(path, undefined);
    this.#files.makeDirectory(path.slice(0, path.lastIndexOf("/")), 0o755);
    this.#files.link(target, path);
    return true;
  }

  /** Removes a file if there is one. */
  async remove(path: string): Promise<void> {
    await this.remember(path);
    this.#files.remove(path);
  }

  /** Removes all files and links below a directory. */
  async removeAll(directory: string): Promise<void> {
    for (const path of await filesIn(directory)) await this.remove(path);
  }

  /** Remembers a file that somebody else is going to change. */
  async remember(path: string): Promise<void> {
    this.#remember(path, await lookAt(path));
  }

  /** Remembers all files in a directory in which somebody else is going to change some. */
  async rememberAll(directory: string): Promise<void> {
    this.#directories.add(directory);
    for (const path of await filesIn(directory)) await this.remember(path);
  }

  /** Notes that somebody else has made a file. */
  created(path: string): void {
    this.#remember(path, undefined);
  }

  /** Restores everything. */
  async restore(): Promise<void> {
    for (const directory of this.#directories) {
      for (const path of await filesIn(directory)) this.#remember(path, undefined);
    }
    for (const [path, before] of this.#before) {
      const now = await lookAt(path);
      if (JSON.stringify(now) === JSON.stringify(before)) continue;
      if (now !== undefined && (before === undefined || "target" in before)) this.#files.remove(path);
      if (before === undefined) continue;
      if ("target" in before) this.#files.link(before.target, path);
      else this.#files.replace(path, before.text, before);
    }
  }

  /** What counts is the state before the first change. */
  #remember(path: string, before: Before | undefined): void {
    if (!this.#before.has(path)) this.#before.set(path, before);
  }
}

async function lookAt(path: string): Promise<Before | undefined> {
  try {
    const { isSymlink, mode, uid } = await Deno.lstat(path);
    if (isSymlink) return { target: await Deno.readLink(path) };
    return { text: await Deno.readTextFile(path), mode: (mode ?? 0) & 0o777, owner: uid ?? ROOT };
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

/** The paths of all files and links below a directory, or nothing if it does not exist. */
async function filesIn(directory: string): Promise<readonly string[]> {
  const found: string[] = [];
  try {
    for await (const { name, isDirectory } of Deno.readDir(directory)) {
      const path = `${directory}/${name}`;
      found.push(...isDirectory ? await filesIn(path) : [path]);
    }
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  return found;
}
