// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { versionNumber } from "../../model/version_number.ts";
import { PosixError } from "../../posix/errno.ts";
import { Libc } from "../../posix/libc.ts";

/** The start of the text that `--version` prints. It is one literal in QEMU's executable. */
const BANNER = "QEMU emulator version ";
/** Enough for the banner and a version, so that neither is missed at the border of two chunks. */
const OVERLAP_BYTES = 64;
const CHUNK_BYTES = 2 ** 20;
/** The start of an executable has its build ID, which identifies it. */
const HEAD_BYTES = 4_096;
/** Several times the size of any QEMU. */
const SEARCHED_BYTES_MAX = 512 * 2 ** 20;

/**
 * Finds the versions of running QEMUs, which an upgrade does not change. Their executables are searched,
 * because a monitor command would taint the domain, and root must not run what a guest may have taken over.
 */
export class RunningQemuVersions {
  /** By the start of the executable, since most guests share one. */
  readonly #known = new Map<string, number | undefined>();

  /** As libvirt encodes versions. Undefined if the process has ended, or its executable names none. */
  of(pid: number): number | undefined {
    using libc = Libc.open(); // Deno's permissions keep /proc closed
    const path = `/proc/${pid}/exe`;
    try {
      const head = Buffer.alloc(HEAD_BYTES);
      const [length] = libc.kernelChunks(path, head);
      const key = head.toString("latin1", 0, length);
      if (!this.#known.has(key)) this.#known.set(key, searchVersion(libc, path));
      return this.#known.get(key);
    } catch (error) {
      if (error instanceof PosixError) return undefined;
      throw error;
    }
  }
}

function searchVersion(libc: Libc, path: string): number | undefined {
  const buffer = Buffer.alloc(OVERLAP_BYTES + CHUNK_BYTES);
  let searched = 0;
  for (const count of libc.kernelChunks(path, buffer.subarray(OVERLAP_BYTES))) {
    const chunk = buffer.subarray(0, OVERLAP_BYTES + count);
    for (let at = chunk.indexOf(BANNER); at >= 0; at = chunk.indexOf(BANNER, at + 1)) {
      const rest = chunk.toString("latin1", at + BANNER.length, at + OVERLAP_BYTES);
      const version = /^\d+\.\d+\.\d+(?=\D)/.exec(rest)?.[0];
      if (version !== undefined) return versionNumber(version);
    }
    buffer.copyWithin(0, count, count + OVERLAP_BYTES);
    searched += count;
    if (searched >= SEARCHED_BYTES_MAX) break;
  }
  return undefined;
}
