// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The kernel's number for each architecture (AUDIT_ARCH_…), and for socket(2) and io_uring_setup(2) there.
 */
const NUMBERS = {
  x86_64: { arch: 0xc000003e, socket: 41, ioUringSetup: 425 },
  aarch64: { arch: 0xc00000b7, socket: 198, ioUringSetup: 425 },
} as const;

/** Instructions of <linux/bpf_common.h>: load a word, compare it, and return. */
const LOAD = 0x20, IF_EQUAL = 0x15, IF_AT_LEAST = 0x35, RETURN = 0x06;
/** Offsets in struct seccomp_data of <linux/seccomp.h>. */
const CALL = 0, ARCH = 4;
const ALLOW = 0x7fff0000, REFUSE = 0x00050000, EACCES = 13;
/** On x86_64, system calls from this number on belong to the x32 ABI. */
const X32 = 0x40000000;

/**
 * A filter for seccomp(2) that refuses to create sockets: an array of struct sock_filter. All system calls of
 * other architectures, such as those of 32-bit programs, are refused, because they have other numbers.
 */
export function withoutSockets(build: keyof typeof NUMBERS = Deno.build.arch): Uint8Array<ArrayBuffer> {
  const { arch, socket, ioUringSetup } = NUMBERS[build];
  /**
   * Operation, instructions to skip if the comparison is true, instructions to skip if it is false, operand.
   */
  const instructions = [
    [LOAD, 0, 0, ARCH],
    [IF_EQUAL, 0, 5, arch],
    [LOAD, 0, 0, CALL],
    [IF_AT_LEAST, 3, 0, X32],
    [IF_EQUAL, 2, 0, socket],
    [IF_EQUAL, 1, 0, ioUringSetup], // io_uring can create sockets as well
    [RETURN, 0, 0, ALLOW],
    [RETURN, 0, 0, REFUSE | EACCES],
  ] as const;
  const filter = new DataView(new ArrayBuffer(8 * instructions.length));
  for (const [index, [code, then, otherwise, value]] of instructions.entries()) {
    filter.setUint16(8 * index, code, true);
    filter.setUint8(8 * index + 2, then);
    filter.setUint8(8 * index + 3, otherwise);
    filter.setUint32(8 * index + 4, value, true);
  }
  return new Uint8Array(filter.buffer);
}
