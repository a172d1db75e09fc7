// SPDX-License-Identifier: GPL-2.0-or-later
import { errnoName } from "./errno.ts";
import { openLibc } from "./open_libc.ts";
import { STATX_BASIC, STATX_SIZE } from "./structs.ts";
import { AT_EMPTY_PATH, cString, O_CLOEXEC, O_RDWR } from "./symbols.ts";

const SYMBOLS = {
  // int *__errno_location(void);
  __errno_location: { parameters: [], result: "pointer" },
  // char *strerror(int errnum);
  strerror: { parameters: ["i32"], result: "pointer" },
  // int open(const char *pathname, int flags, ...);
  open: { parameters: ["buffer", "i32"], result: "i32" },
  // int close(int fd);
  close: { parameters: ["i32"], result: "i32" },
  // ssize_t pread(int fd, void *buf, size_t count, off_t offset);
  pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize" },
  // int fsync(int fd);
  fsync: { parameters: ["i32"], result: "i32" },
  // int ioctl(int fd, unsigned long op, ...);
  ioctl: { parameters: ["i32", "u64", "buffer"], result: "i32" },
  // int statx(int dirfd, const char *pathname, int flags, unsigned int mask, struct statx *buf);
  statx: { parameters: ["i32", "buffer", "i32", "u32", "buffer"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

/** From <fcntl.h>; the same on x86_64 and aarch64. */
const O_EXCL = 0o200;

/** A system call on the one device of a Worker. */
export type DeviceCall =
  | { readonly call: "open"; readonly path: string; readonly exclusive: boolean }
  | { readonly call: "stat" | "fsync" | "close" }
  | { readonly call: "read"; readonly bytes: number }
  | { readonly call: "ioctl"; readonly op: number; readonly data: Uint8Array<ArrayBuffer> };

/** What a call has returned and written, or its errno. */
export type DeviceReply =
  | { readonly result: number; readonly data: Uint8Array<ArrayBuffer> }
  | { readonly errno: string; readonly reason: string };

/** The Worker's end of the connection to an OpenDevice. */
export interface DevicePort {
  onmessage: ((event: MessageEvent<DeviceCall>) => void) | null;
  postMessage(message: DeviceReply): void;
}

/**
 * Makes the system calls for an OpenDevice. They can block for as long as the device is away. Deno's thread
 * pool would lose their errno, so they have a Worker. Its first message says that it listens.
 */
export function serveDevice(port: DevicePort): void {
  const { symbols: libc } = openLibc(SYMBOLS);
  const errno = libc.__errno_location();
  const none = new Uint8Array();
  let fd = -1;
  const replyOf = (result: number | bigint, data = none): DeviceReply => {
    if (result >= 0) return { result: Number(result), data };
    const number = errno ? new Deno.UnsafePointerView(errno).getInt32() : 0;
    const text = libc.strerror(number);
    return { errno: errnoName(number), reason: text ? Deno.UnsafePointerView.getCString(text) : "" };
  };
  const answer = (request: DeviceCall): DeviceReply => {
    switch (request.call) {
      case "open":
        fd = libc.open(cString(request.path), O_RDWR | O_CLOEXEC | (request.exclusive ? O_EXCL : 0));
        return replyOf(fd);
      case "stat": {
        const data = new Uint8Array(STATX_SIZE);
        return replyOf(libc.statx(fd, cString(""), AT_EMPTY_PATH, STATX_BASIC, data), data);
      }
      case "read": {
        const data = new Uint8Array(request.bytes);
        return replyOf(libc.pread(fd, data, BigInt(data.length), 0n), data);
      }
      case "ioctl":
        return replyOf(libc.ioctl(fd, BigInt(request.op), request.data), request.data);
      case "fsync":
        return replyOf(libc.fsync(fd));
      case "close":
        return replyOf(fd < 0 ? 0 : libc.close(fd));
    }
  };
  port.onmessage = ({ data }) => port.postMessage(answer(data));
  port.postMessage(replyOf(0));
}
