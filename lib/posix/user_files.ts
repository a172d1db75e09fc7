// SPDX-License-Identifier: GPL-2.0-or-later
import { errnoCode, PosixError, systemReason } from "./errno.ts";
import type { FileAccess, FileCalls, NewFile } from "./file_calls.ts";
import { libcFileCalls } from "./libc_file_calls.ts";
import { parentOf } from "./local_path.ts";
import { hasLibc } from "./platform.ts";
import { runtimeFileCalls } from "./runtime_file_calls.ts";

/** Only this user can access the files. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

/**
 * Files outside of virtxd's own directories: the configuration of the user who runs the client, its data for
 * completion, the files for an editor, downloads, and the certificates of libvirt. The calls are synchronous.
 *
 * All methods throw PosixError.
 */
export class UserFiles implements Disposable {
  readonly #calls: FileCalls;

  private constructor(calls: FileCalls) {
    this.#calls = calls;
  }

  /** @throws VirtxError `unavailable` if libc cannot be loaded */
  static open(): UserFiles {
    return new UserFiles(hasLibc() ? libcFileCalls() : runtimeFileCalls());
  }

  [Symbol.dispose](): void {
    this.#calls[Symbol.dispose]();
  }

  /**
   * Writes a file that only this user can access, unless `access` says otherwise. It atomically replaces an
   * existing one.
   */
  replace(path: string, text: string, access?: FileAccess): void {
    const aside = `${path}.${crypto.randomUUID()}.tmp`;
    this.create(aside, text, access);
    try {
      writing(path, () => this.#calls.rename(aside, path));
    } catch (error) {
      ifPossible(() => this.#calls.unlink(aside));
      throw error;
    }
  }

  /** Writes a new file. It must not exist. */
  create(path: string, content: string | Uint8Array<ArrayBuffer>, access?: FileAccess): void {
    const bytes = typeof content === "string" ? new TextEncoder().encode(content) : content;
    using file = writing(path, () => this.#calls.createNew(path, FILE_MODE));
    try {
      writing(path, () => writeAllAt(file, bytes, 0));
      if (access) explained(`Cannot set the permissions of "${path}"`, () => file.setAccess(access));
      writing(path, () => file.sync());
    } catch (error) {
      ifPossible(() => this.#calls.unlink(path));
      throw error;
    }
  }

  /**
   * Writes a new file of this length, with holes between the pieces. It only gets its name when it is
   * complete.
   */
  async createSparse(
    path: string,
    length: number,
    pieces: AsyncIterable<{ readonly offset: number; readonly bytes: Uint8Array<ArrayBuffer> }>,
  ): Promise<void> {
    const part = `${path}.part`;
    {
      using file = writing(path, () => this.#calls.createNew(part, FILE_MODE));
      writing(path, () => file.truncate(length));
      for await (const { offset, bytes } of pieces) writing(path, () => writeAllAt(file, bytes, offset));
      writing(path, () => file.sync());
    }
    writing(path, () => this.#calls.rename(part, path));
  }

  /** Creates one directory that only this user can access. It must not exist. */
  createDirectory(path: string): void {
    explained(`Cannot create the directory "${path}"`, () => this.#calls.mkdir(path, DIRECTORY_MODE));
  }

  /** Removes a file. Does nothing if it does not exist. */
  remove(path: string): void {
    try {
      this.#calls.unlink(path);
    } catch (error) {
      if (errnoCode(error) !== "ENOENT") throw failure(`Cannot remove "${path}"`, error);
    }
  }

  /** Creates a symbolic link. There must be nothing at its path. */
  link(target: string, path: string): void {
    explained(`Cannot create the link "${path}"`, () => this.#calls.symlink(target, path));
  }

  /**
   * Creates a directory with its parents. Only this user can access the new ones, unless `mode` says
   * otherwise. Does nothing if it exists.
   */
  makeDirectory(path: string, mode = DIRECTORY_MODE): void {
    const parent = parentOf(path);
    if (parent === path) return;
    // A parent may exist although we have no access to it. Only the last directory matters.
    ifPossible(() => this.makeDirectory(parent, mode));
    try {
      this.#calls.mkdir(path, mode);
      ifPossible(() => this.#calls.chmod(path, mode)); // whatever the umask is
    } catch (error) {
      if (errnoCode(error) !== "EEXIST") throw failure(`Cannot create the directory "${path}"`, error);
    }
  }
}

function writeAllAt(file: NewFile, bytes: Uint8Array<ArrayBuffer>, offset: number): void {
  for (let done = 0; done < bytes.length;) done += file.writeAt(bytes.subarray(done), offset + done);
}

function writing<T>(path: string, call: () => T): T {
  return explained(`Cannot write "${path}"`, call);
}

function explained<T>(what: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw failure(what, error);
  }
}

function ifPossible(call: () => void): void {
  try {
    call();
  } catch {
    // The caller's result does not depend on it.
  }
}

function failure(what: string, cause: unknown): PosixError {
  if (cause instanceof Deno.errors.NotCapable) {
    return new PosixError("EACCES", `${what}: /dev, /proc and /sys are closed to this program`, "denied");
  }
  const code = errnoCode(cause) ?? "EIO";
  const kind = code === "EACCES" || code === "EPERM" || code === "EROFS" ? "denied" : "unavailable";
  return new PosixError(code, `${what}: ${systemReason(cause)}`, kind);
}
