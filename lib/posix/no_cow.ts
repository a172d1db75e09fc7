// SPDX-License-Identifier: GPL-2.0-or-later
/** The attribute C of chattr(1). Files that are created in such a directory are overwritten in place. */
import { openLibc } from "./open_libc.ts";
import { cString } from "./symbols.ts";

const SYMBOLS = {
  // int open(const char *path, int flags);
  open: { parameters: ["buffer", "i32"], result: "i32" },
  // int ioctl(int fd, unsigned long op, ...);
  ioctl: { parameters: ["i32", "u64", "buffer"], result: "i32" },
  // int close(int fd);
  close: { parameters: ["i32"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

/** From <fcntl.h> and <linux/fs.h>. */
const O_CLOEXEC = 0o2000000;
const FS_IOC_GETFLAGS = 0x80086601n;
const FS_IOC_SETFLAGS = 0x40086602n;
const FS_NOCOW_FL = 0x00800000;

/** Whether a local directory has it. Undefined if that cannot be read. */
export function hasNoCow(path: string): boolean | undefined {
  const flags = flagsIoctl(path, FS_IOC_GETFLAGS, 0);
  return flags === undefined ? undefined : (flags & FS_NOCOW_FL) !== 0;
}

/** Sets it where the file system allows that; {@link hasNoCow} tells. */
export function trySetNoCow(path: string): void {
  const flags = flagsIoctl(path, FS_IOC_GETFLAGS, 0);
  if (flags !== undefined) flagsIoctl(path, FS_IOC_SETFLAGS, flags | FS_NOCOW_FL);
}

function flagsIoctl(path: string, operation: bigint, flags: number): number | undefined {
  using libc = openLibc(SYMBOLS);
  const fd = libc.symbols.open(cString(path), O_CLOEXEC);
  if (fd < 0) return undefined;
  const argument = Uint32Array.of(flags, 0);
  const result = libc.symbols.ioctl(fd, operation, argument);
  libc.symbols.close(fd);
  return result === 0 ? argument[0] : undefined;
}
