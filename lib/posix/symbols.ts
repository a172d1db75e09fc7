// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The functions that are called in libc, each with its C prototype. They are for glibc on 64-bit Linux
 * (x86_64 and aarch64), where pointers, `long` and `size_t` have 64 bits and variadic arguments are passed
 * like any others.
 */
export const LIBC_SYMBOLS = {
  // int *__errno_location(void);
  __errno_location: { parameters: [], result: "pointer" },
  // char *strerror(int errnum);
  strerror: { parameters: ["i32"], result: "pointer" },
  // int open(const char *pathname, int flags, ...);
  open: { parameters: ["buffer", "i32"], result: "i32" },
  // int close(int fd);
  close: { parameters: ["i32"], result: "i32" },
  // ssize_t read(int fd, void *buf, size_t count);
  read: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  // DIR *opendir(const char *name);
  opendir: { parameters: ["buffer"], result: "pointer" },
  // struct dirent *readdir(DIR *dirp);
  readdir: { parameters: ["pointer"], result: "pointer" },
  // int closedir(DIR *dirp);
  closedir: { parameters: ["pointer"], result: "i32" },
  // ssize_t readlink(const char *pathname, char *buf, size_t bufsiz);
  readlink: { parameters: ["buffer", "buffer", "usize"], result: "isize" },
  // int statx(int dirfd, const char *pathname, int flags, unsigned int mask, struct statx *buf);
  statx: { parameters: ["i32", "buffer", "i32", "u32", "buffer"], result: "i32" },
  statxOnPool: {
    name: "statx",
    parameters: ["i32", "buffer", "i32", "u32", "buffer"],
    result: "i32",
    nonblocking: true,
  },
  openOnPool: { name: "open", parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
  readOnPool: { name: "read", parameters: ["i32", "buffer", "usize"], result: "isize", nonblocking: true },
  closeOnPool: { name: "close", parameters: ["i32"], result: "i32", nonblocking: true },
  // int fcntl(int fd, int op, struct flock *lock);
  fcntlOnPool: { name: "fcntl", parameters: ["i32", "i32", "buffer"], result: "i32", nonblocking: true },
  // int access(const char *pathname, int mode);
  access: { parameters: ["buffer", "i32"], result: "i32" },
  // int malloc_trim(size_t pad);
  mallocTrimOnPool: { name: "malloc_trim", parameters: ["usize"], result: "i32", nonblocking: true },
  // int getpagesize(void);
  getpagesize: { parameters: [], result: "i32" },
  // mode_t umask(mode_t mask);
  umask: { parameters: ["u32"], result: "u32" },
  // int kill(pid_t pid, int sig);
  kill: { parameters: ["i32", "i32"], result: "i32" },
  // int madvise(void *addr, size_t length, int advice); the address is passed as a number
  madvise: { parameters: ["usize", "usize", "i32"], result: "i32" },
  // ssize_t getxattr(const char *path, const char *name, void *value, size_t size);
  getxattrOnPool: {
    name: "getxattr",
    parameters: ["buffer", "buffer", "buffer", "usize"],
    result: "isize",
    nonblocking: true,
  },
  // int statvfs(const char *path, struct statvfs *buf);
  statvfsOnPool: { name: "statvfs", parameters: ["buffer", "buffer"], result: "i32", nonblocking: true },
} as const satisfies Deno.ForeignLibraryInterface;

/**
 * Where distributions install glibc for this architecture, Debian's multiarch directories first. These are
 * full paths, because a bare name is searched for in the current directory if the permission to load
 * libraries names files.
 */
export function libcPaths(arch: string = Deno.build.arch): readonly string[] {
  return [`/usr/lib/${arch}-linux-gnu`, `/lib/${arch}-linux-gnu`, "/usr/lib64", "/lib64"]
    .map((directory) => `${directory}/libc.so.6`);
}

/**
 * From <fcntl.h>, <sys/mman.h> and <limits.h>. The values are the same on x86_64 and aarch64.
 * O_DIRECTORY differs and is therefore not used.
 */
export const O_RDONLY = 0;
export const O_RDWR = 2;
export const O_NONBLOCK = 0o4000;
export const O_CLOEXEC = 0o2000000;
export const O_PATH = 0o10000000;
/** This one differs. */
export const O_DIRECT = Deno.build.arch === "aarch64" ? 0o200000 : 0o40000;
export const AT_FDCWD = -100;
export const AT_SYMLINK_NOFOLLOW = 0x100;
export const AT_EMPTY_PATH = 0x1000;
export const AT_STATX_FORCE_SYNC = 0x2000;
export const F_OK = 0;
export const F_OFD_GETLK = 36;
export const F_OFD_SETLK = 37;
export const MADV_DONTNEED = 4;
export const SIGKILL = 9;
export const SIGTERM = 15;
export const PATH_MAX = 4_096;
/** How many symbolic links the kernel follows in one path: path_resolution(7). */
export const LINKS_MAX = 40;

/** Converts a string to C. A NUL inside would silently cut it off, so it is an error. */
export function cString(text: string): Uint8Array<ArrayBuffer> {
  if (text.includes("\0")) throw new TypeError(`There is a NUL character in ${JSON.stringify(text)}`);
  return new TextEncoder().encode(text + "\0");
}
