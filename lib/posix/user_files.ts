// SPDX-License-Identifier: GPL-2.0-or-later
import { errnoName, PosixError } from "./errno.ts";
import { type CLibrary, openLibc } from "./open_libc.ts";
import { cString, O_CLOEXEC } from "./symbols.ts";

const SYMBOLS = {
  // int *__errno_location(void);
  __errno_location: { parameters: [], result: "pointer" },
  // char *strerror(int errnum);
  strerror: { parameters: ["i32"], result: "pointer" },
  // int open(const char *pathname, int flags, mode_t mode);
  open: { parameters: ["buffer", "i32", "u32"], result: "i32" },
  // ssize_t write(int fd, const void *buf, size_t count);
  write: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  // ssize_t pwrite(int fd, const void *buf, size_t count, off_t offset);
  pwrite: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize" },
  // int ftruncate(int fd, off_t length);
  ftruncate: { parameters: ["i32", "i64"], result: "i32" },
  // int fsync(int fd);
  fsync: { parameters: ["i32"], result: "i32" },
  // int close(int fd);
  close: { parameters: ["i32"], result: "i32" },
  // int rename(const char *oldpath, const char *newpath);
  rename: { parameters: ["buffer", "buffer"], result: "i32" },
  // int unlink(const char *pathname);
  unlink: { parameters: ["buffer"], result: "i32" },
  // int mkdir(const char *pathname, mode_t mode);
  mkdir: { parameters: ["buffer", "u32"], result: "i32" },
  // int chmod(const char *pathname, mode_t mode);
  chmod: { parameters: ["buffer", "u32"], result: "i32" },
  // int fchmod(int fd, mode_t mode);
  fchmod: { parameters: ["i32", "u32"], result: "i32" },
  // int fchown(int fd, uid_t owner, gid_t group);
  fchown: { parameters: ["i32", "u32", "u32"], result: "i32" },
  // int symlink(const char *target, const char *linkpath);
  symlink: { parameters: ["buffer", "buffer"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

/** From <fcntl.h>; the same on x86_64 and aarch64. */
const O_WRONLY = 1;
const O_CREAT = 0o100;
const O_EXCL = 0o200;
const EEXIST = 17;
const ENOENT = 2;

/** Only this user can access the files. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
/** Tells chown(2) not to change the group. */
const SAME_GROUP = 0xffff_ffff;

/** Who may access a new file, whatever the umask is. */
export interface FileAccess {
  readonly mode: number;
  /** A user ID. */
  readonly owner: number;
}

/**
 * Files outside of virtxd's own directories: the configuration of the user who runs the client, its data for
 * completion, the files for an editor, downloads, and the certificates of libvirt. They are written through
 * libc, because the executable itself may only write below /vms, /run/virtxd and /var/lib/virtxd. The calls
 * are synchronous.
 *
 * All methods throw PosixError.
 */
export class UserFiles implements Disposable {
  readonly #library: CLibrary<typeof SYMBOLS>;

  private constructor(library: CLibrary<typeof SYMBOLS>) {
    this.#library = library;
  }

  /** Loads libc. @throws VirtxError `unavailable` if it cannot be loaded */
  static open(): UserFiles {
    return new UserFiles(openLibc(SYMBOLS));
  }

  [Symbol.dispose](): void {
    this.#library.close();
  }

  /**
   * Writes a file that only this user can access, unless `access` says otherwise. It atomically replaces an
   * existing one.
   */
  replace(path: string, text: string, access?: FileAccess): void {
    const aside = `${path}.${crypto.randomUUID()}.tmp`;
    this.create(aside, text, access);
    if (this.#library.symbols.rename(cString(aside), cString(path)) !== 0) {
      const failure = this.#failure(`Cannot write "${path}"`);
      this.#library.symbols.unlink(cString(aside));
      throw failure;
    }
  }

  /** Writes a new file. It must not exist. */
  create(path: string, content: string | Uint8Array<ArrayBuffer>, access?: FileAccess): void {
    const { open, write, fchown, fchmod, fsync, close } = this.#library.symbols;
    const fd = open(cString(path), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    if (fd < 0) throw this.#failure(`Cannot write "${path}"`);
    try {
      let bytes = typeof content === "string" ? new TextEncoder().encode(content) : content;
      while (bytes.length > 0) {
        const count = Number(write(fd, bytes, BigInt(bytes.length)));
        if (count < 0) throw this.#failure(`Cannot write "${path}"`);
        bytes = bytes.subarray(count);
      }
      if (access && (fchown(fd, access.owner, SAME_GROUP) !== 0 || fchmod(fd, access.mode) !== 0)) {
        throw this.#failure(`Cannot set the permissions of "${path}"`);
      }
      if (fsync(fd) !== 0) throw this.#failure(`Cannot write "${path}"`);
    } catch (error) {
      this.#library.symbols.unlink(cString(path));
      throw error;
    } finally {
      close(fd);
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
    const { open, ftruncate, pwrite, fsync, rename, close } = this.#library.symbols;
    const checked = (result: number | bigint) => {
      if (result < 0) throw this.#failure(`Cannot write "${path}"`);
      return Number(result);
    };
    const part = cString(`${path}.part`);
    const fd = checked(open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE));
    try {
      checked(ftruncate(fd, BigInt(length)));
      for await (const { offset, bytes } of pieces) {
        for (let done = 0; done < bytes.length;) {
          done += checked(
            pwrite(fd, bytes.subarray(done), BigInt(bytes.length - done), BigInt(offset + done)),
          );
        }
      }
      checked(fsync(fd));
      checked(rename(part, cString(path)));
    } finally {
      close(fd);
    }
  }

  /** Creates one directory that only this user can access. It must not exist. */
  createDirectory(path: string): void {
    if (this.#library.symbols.mkdir(cString(path), DIRECTORY_MODE) !== 0) {
      throw this.#failure(`Cannot create the directory "${path}"`);
    }
  }

  /** Removes a file. Does nothing if it does not exist. */
  remove(path: string): void {
    if (this.#library.symbols.unlink(cString(path)) !== 0 && this.#errno() !== ENOENT) {
      throw this.#failure(`Cannot remove "${path}"`);
    }
  }

  /** Creates a symbolic link. There must be nothing at its path. */
  link(target: string, path: string): void {
    if (this.#library.symbols.symlink(cString(target), cString(path)) !== 0) {
      throw this.#failure(`Cannot create the link "${path}"`);
    }
  }

  /**
   * Creates a directory with its parents. Only this user can access the new ones, unless `mode` says
   * otherwise. Does nothing if it exists.
   */
  makeDirectory(path: string, mode = DIRECTORY_MODE): void {
    const parts = path.split("/").filter((part) => part !== "");
    for (let count = 1; count <= parts.length; count++) {
      const directory = `/${parts.slice(0, count).join("/")}`;
      if (this.#library.symbols.mkdir(cString(directory), mode) === 0) {
        this.#library.symbols.chmod(cString(directory), mode); // whatever the umask is
      } else if (this.#errno() !== EEXIST) {
        // A parent may exist although we have no access to it. Only the last directory matters.
        if (count === parts.length) throw this.#failure(`Cannot create the directory "${directory}"`);
      }
    }
  }

  #errno(): number {
    const at = this.#library.symbols.__errno_location();
    return at ? new Deno.UnsafePointerView(at).getInt32() : 0;
  }

  /** The errno of the last call, as an error. */
  #failure(what: string): PosixError {
    const errno = this.#errno();
    const text = this.#library.symbols.strerror(errno);
    const reason = text ? Deno.UnsafePointerView.getCString(text) : "unknown reason";
    const code = errnoName(errno);
    const kind = code === "EACCES" || code === "EPERM" || code === "EROFS" ? "denied" : "unavailable";
    return new PosixError(code, `${what}: ${reason} (${code})`, kind);
  }
}
