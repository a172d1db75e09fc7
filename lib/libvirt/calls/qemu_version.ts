// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { versionNumber } from "../../model/version_number.ts";

/** The start of the text that `--version` prints. It is one literal in QEMU's executable. */
const BANNER = "QEMU emulator version ";
/** Enough for the banner and a version, so that neither is missed at the border of two chunks. */
const OVERLAP_BYTES = 64;
const CHUNK_BYTES = 2 ** 20;
/** Several times the size of any QEMU. */
const SEARCHED_BYTES_MAX = 512 * 2 ** 20;

/**
 * Finds the versions of running QEMUs, which an upgrade does not change. Their executables are searched,
 * because a monitor command would taint the domain, and root must not run what a guest may have taken over.
 */
export class RunningQemuVersions {
  /** By device and inode, since most guests share an executable. */
  readonly #known = new Map<string, number | undefined>();

  /** As libvirt encodes versions. Undefined if the process has ended, or its executable names none. */
  async of(pid: number): Promise<number | undefined> {
    try {
      using executable = await Deno.open(`/proc/${pid}/exe`);
      const { dev, ino } = await executable.stat();
      const key = `${dev}:${ino}`;
      if (!this.#known.has(key)) this.#known.set(key, await searchVersion(executable));
      return this.#known.get(key);
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return undefined;
      throw error;
    }
  }
}

async function searchVersion(executable: Deno.FsFile): Promise<number | undefined> {
  const buffer = Buffer.alloc(OVERLAP_BYTES + CHUNK_BYTES);
  for (let searched = 0; searched < SEARCHED_BYTES_MAX;) {
    const count = await executable.read(buffer.subarray(OVERLAP_BYTES));
    if (count === null) break;
    const chunk = buffer.subarray(0, OVERLAP_BYTES + count);
    for (let at = chunk.indexOf(BANNER); at >= 0; at = chunk.indexOf(BANNER, at + 1)) {
      const rest = chunk.toString("latin1", at + BANNER.length, at + OVERLAP_BYTES);
      const version = /^\d+\.\d+\.\d+(?=\D)/.exec(rest)?.[0];
      if (version !== undefined) return versionNumber(version);
    }
    buffer.copyWithin(0, count, count + OVERLAP_BYTES);
    searched += count;
  }
  return undefined;
}
