// SPDX-License-Identifier: GPL-2.0-or-later
import { errnoName, PosixError } from "./errno.ts";
import type { FileCalls } from "./file_calls.ts";
import { openLibc } from "./open_libc.ts";
import { cString, O_CLOEXEC } from "./symbols.ts";

const SYMBOLS = {
  // int *__errno_location(void);
  __errno_location: { parameters: [], result: "pointer" },
  // char *strerror(int errnum);
  strerror: { parameters: ["i32"], result: "pointer" },
  // int open(const char *pathname, int flags, mode_t mode);
  open: { parameters: ["buffer", "i32", "u32"], result: "i32" },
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
/** Tells chown(2) not to change the group. */
const SAME_GROUP = 0xffff_ffff;

/**
 * For the executable, whose runtime may only write below virtxd's own directories.
 * @throws VirtxError `unavailable` if libc cannot be loaded
 */
export function libcFileCalls(): FileCalls {
  const library = openLibc(SYMBOLS);
  const libc = library.symbols;
  const checked = (result: number | bigint): number => {
    if (result >= 0) return Number(result);
    const location = libc.__errno_location();
    const errno = location ? new Deno.UnsafePointerView(location).getInt32() : 0;
    const text = libc.strerror(errno);
    const reason = text ? Deno.UnsafePointerView.getCString(text) : "unknown reason";
    throw new PosixError(errnoName(errno), `${reason} (${errnoName(errno)})`);
  };
  return {
    createNew(path, mode) {
      const fd = checked(libc.open(cString(path), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
      return {
        writeAt: (bytes, offset) => checked(libc.pwrite(fd, bytes, BigInt(bytes.length), BigInt(offset))),
        truncate: (length) => checked(libc.ftruncate(fd, BigInt(length))),
        setAccess(access) {
          checked(libc.fchown(fd, access.owner, SAME_GROUP));
          checked(libc.fchmod(fd, access.mode));
        },
        sync: () => checked(libc.fsync(fd)),
        [Symbol.dispose]: () => libc.close(fd),
      };
    },
    rename: (from, to) => checked(libc.rename(cString(from), cString(to))),
    unlink: (path) => checked(libc.unlink(cString(path))),
    mkdir: (path, mode) => checked(libc.mkdir(cString(path), mode)),
    chmod: (path, mode) => checked(libc.chmod(cString(path), mode)),
    symlink: (target, path) => checked(libc.symlink(cString(target), cString(path))),
    [Symbol.dispose]: () => library.close(),
  };
}
