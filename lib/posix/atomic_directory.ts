// SPDX-License-Identifier: GPL-2.0-or-later
import { type FaultHook, noFault } from "../std/fault.ts";
import { KeyedMutex } from "../std/mutex.ts";
import { errnoCode } from "./errno.ts";
import { trySteps } from "./file_steps.ts";
import { type Files, type FileStep, JUST_WRITTEN, parentOf } from "./files.ts";
import type { Tree } from "./tree.ts";

const TEMP_NAME = /^\..+\.tmp$/;
/** How often to try if others remove the directory in between. */
const ATTEMPTS = 3;

export interface AtomicDirectoryOptions {
  readonly tree: Tree;
  /** Relative to the root of the tree. */
  readonly directory: string;
  /** The mode of the directory when it is created. */
  readonly mode?: number;
  /** Fault points: `written`, `renamed`, `linked`, `removed`. */
  readonly fault?: FaultHook;
}

/**
 * A directory on shared storage with small files that are replaced atomically. After a crash at any moment,
 * each has its old or its new content (on-disk-format.md): the content is written to a temporary file in the
 * same directory, which is fsynced and renamed; then the directory is fsynced.
 *
 * The directory is created at the first write, and again if another host has just removed it because it was
 * empty. Only one program may write to a name at a time; writers in this program take turns.
 */
export class AtomicDirectory {
  readonly #tree: Tree;
  readonly #directory: string;
  readonly #mode: number;
  readonly #fault: FaultHook;
  readonly #turns = new KeyedMutex();
  /**
   * The files whose temporary file is left over, because the storage refused to remove it after a failed
   * write.
   */
  readonly #littered = new Set<string>();

  constructor({ tree, directory, mode = 0o750, fault = noFault }: AtomicDirectoryOptions) {
    this.#tree = tree;
    this.#directory = directory;
    this.#mode = mode;
    this.#fault = fault;
  }

  /**
   * Writes a file with that mode, regardless of the umask. It is on stable storage when this resolves.
   * @param compose returns the content, once the write's turn has come
   */
  async write(name: string, compose: () => Uint8Array<ArrayBuffer>, mode = 0o640): Promise<void> {
    await this.#turns.run(name, async () => {
      const content = compose();
      const path = this.#path(name);
      const temp = this.#path(`.${name}.tmp`);
      const directory = parentOf(path);
      const steps: readonly (FileStep | string)[] = [
        ["write", temp, content, mode],
        "written",
        ["rename", temp, path, JUST_WRITTEN],
        "renamed",
        ["syncDirectory", directory],
      ];
      try {
        const failure = await this.#making(this.#directory, async () => {
          const { failure } = await trySteps(this.#files, directory, steps, this.#fault);
          if (failure?.at === "write") throw failure.error; // only that is tried again
          return failure;
        });
        if (failure) throw failure.error;
      } catch (error) {
        // the first failure is the one to report
        await this.#files.unlink(temp).catch(() => this.#littered.add(name));
        throw error;
      }
    });
    await this.#tidy();
  }

  /**
   * Writes a file in an existing directory, unless the signal aborts while its content is being written. Once
   * the rename has begun, only {@link withdraw} can prevent it.
   */
  async publish(
    name: string,
    content: Uint8Array<ArrayBuffer>,
    mode: number,
    signal: AbortSignal,
  ): Promise<void> {
    const temp = this.#path(`.${name}.tmp`);
    signal.throwIfAborted();
    try {
      await this.#files.write(temp, content, mode);
      signal.throwIfAborted();
      await this.#files.rename(temp, this.#path(name), JUST_WRITTEN);
    } catch (error) {
      await this.#files.unlink(temp).catch(() => {}); // the first failure is the one to report
      throw error;
    }
    await this.#files.syncDirectory(parentOf(temp));
  }

  /**
   * Makes the rename of a {@link publish} fail that any host has begun. The storage decides that race.
   * @returns false if the file is published
   */
  async withdraw(name: string): Promise<boolean> {
    await this.#files.unlink(this.#path(`.${name}.tmp`));
    return await this.#files.lstat(this.#path(name)) === undefined;
  }

  /** Fails if the storage is not there. Only then does a missing file mean that it does not exist. */
  async #requireStorage(): Promise<void> {
    await this.#files.syncDirectoryIfAny(this.#tree.at(this.#directory));
  }

  /**
   * Removes leftovers of earlier writes, which remain if the storage hung. What still cannot be removed stays
   * for the next time.
   */
  async #tidy(): Promise<void> {
    for (const name of [...this.#littered]) {
      await this.#turns.run(name, async () => {
        if (!this.#littered.delete(name)) return;
        await this.#files.unlink(this.#path(`.${name}.tmp`)).catch(() => this.#littered.add(name));
      });
    }
  }

  /** The content of a file, or undefined if there is none. */
  async read(name: string, limitBytes: number): Promise<Uint8Array<ArrayBuffer> | undefined> {
    if (!await this.#exists()) return undefined;
    return await this.#files.read(this.#path(name), limitBytes);
  }

  /** Removes a file durably. Returns whether there was one. */
  async remove(name: string): Promise<boolean> {
    const wasThere = await this.#turns.run(name, async () => {
      if (!await this.#exists()) {
        await this.#requireStorage();
        return false;
      }
      const path = this.#path(name);
      const removed = await this.#files.unlink(path);
      await this.#fault("removed");
      // also if it was gone: an earlier removal may have stopped before this
      await this.#files.syncDirectory(parentOf(path));
      return removed;
    });
    await this.#tidy();
    return wasThere;
  }

  /** Renames a file durably. Replaces an existing one. */
  async rename(name: string, to: string): Promise<void> {
    await this.#files.rename(this.#path(name), this.#path(to));
    await this.#files.syncDirectory(this.#tree.at(this.#directory));
  }

  /**
   * Moves a file durably to another directory of the tree, which is created if necessary. If that has a file
   * of the same name, this one is only removed. Does nothing if the file does not exist. A crash in between
   * leaves both.
   */
  async moveUnlessThere(name: string, directory: string): Promise<void> {
    await this.#turns.run(name, async () => {
      if (!await this.#exists() || !await this.#files.lstat(this.#path(name))) {
        return await this.#requireStorage();
      }
      const target = this.#tree.at(`${directory}/${name}`);
      await this.#making(directory, () => this.#linkUnlessThere(this.#path(name), target));
      await this.#fault("linked");
      await this.#files.syncDirectory(parentOf(target));
      await this.#files.unlink(this.#path(name));
      await this.#fault("removed");
      await this.#files.syncDirectory(parentOf(this.#path(name)));
    });
  }

  /** Creates the directory itself if it does not exist. */
  async make(): Promise<void> {
    await this.#tree.make(this.#directory, this.#mode);
  }

  /** The names of its files, sorted. Symbolic links and names that begin with a dot are left out. */
  async names(): Promise<string[]> {
    return (await this.#entries()).filter((name) => !name.startsWith(".")).sort();
  }

  /** Removes leftovers of interrupted writes. Must not run while anyone writes. Returns their number. */
  async sweep(): Promise<number> {
    let removed = 0;
    for (const name of await this.#entries()) {
      if (TEMP_NAME.test(name) && await this.#files.unlink(this.#path(name))) removed++;
    }
    return removed;
  }

  async #entries(): Promise<string[]> {
    if (!await this.#exists()) return [];
    return await this.#files.names(this.#tree.at(this.#directory));
  }

  async #exists(): Promise<boolean> {
    return (await this.#tree.missing(this.#directory)).length === 0;
  }

  #path(name: string): string {
    return this.#tree.at(`${this.#directory}/${name}`);
  }

  /**
   * Creates a directory and then runs a task that creates a name in it. Tries again if the directory is
   * removed in between.
   */
  async #making<T>(directory: string, task: () => Promise<T>): Promise<T> {
    for (let attempt = 1;; attempt++) {
      await this.#tree.make(directory, this.#mode);
      try {
        return await task();
      } catch (error) {
        if (errnoCode(error) !== "ENOENT" || attempt === ATTEMPTS) throw error;
      }
    }
  }

  async #linkUnlessThere(path: string, target: string): Promise<void> {
    try {
      await this.#files.link(path, target);
    } catch (error) {
      if (errnoCode(error) !== "EEXIST") throw error;
    }
  }

  get #files(): Files {
    return this.#tree.files;
  }
}
