// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { openLibc } from "./open_libc.ts";

const SYMBOLS = {
  lseek: { parameters: ["i32", "i64", "i32"], result: "i64", nonblocking: true },
  pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize", nonblocking: true },
  fallocate: { parameters: ["i32", "i32", "i64", "i64"], result: "i32", nonblocking: true },
} as const satisfies Deno.ForeignLibraryInterface;

/** From <unistd.h> and <linux/falloc.h>. */
const SEEK_DATA = 3, KEEP_SIZE = 1, PUNCH_HOLE = 2;
/** The size of a cluster of qcow2. Smaller holes would only fragment the file. */
const BLOCK_BYTES = 65_536;
/** How much one call reads. */
export const PUNCH_STEP_BYTES = 64 * BLOCK_BYTES;

/**
 * Frees the blocks that hold only zeros in the next few MiB of a file's data (fallocate(2)). The file reads
 * the same at every moment. Nobody may write to it meanwhile.
 *
 * @param from 0, or the result of the call before
 * @returns where to go on, or undefined at the end of the file
 * @throws VirtxError storage
 */
export async function punchZeros(descriptor: number, from: number): Promise<number | undefined> {
  using library = openLibc(SYMBOLS);
  const { lseek, pread, fallocate } = library.symbols;
  const data = Number(await lseek(descriptor, BigInt(from), SEEK_DATA));
  if (data < 0) return undefined;
  const start = data - data % BLOCK_BYTES;
  const words = new Int32Array(PUNCH_STEP_BYTES / 4);
  const length = Number(await pread(descriptor, words, BigInt(PUNCH_STEP_BYTES), BigInt(start)));
  if (length < 0) throw new VirtxError("storage", "it cannot be read");
  for (const [first, end] of zeroRuns(words, Math.floor(length / BLOCK_BYTES))) {
    const [offset, bytes] = [start + first * BLOCK_BYTES, (end - first) * BLOCK_BYTES];
    if (await fallocate(descriptor, PUNCH_HOLE | KEEP_SIZE, BigInt(offset), BigInt(bytes)) === 0) continue;
    throw new VirtxError(
      "storage",
      "its file system does not free parts of files; NFS does from version 4.2",
    );
  }
  return length < PUNCH_STEP_BYTES ? undefined : start + PUNCH_STEP_BYTES;
}

/**
 * Allocates the first `bytes` of a file, which grows if it is shorter (fallocate(2)). Its data stays.
 * @throws VirtxError storage
 */
export async function allocate(descriptor: number, bytes: number): Promise<void> {
  using library = openLibc(SYMBOLS);
  if (await library.symbols.fallocate(descriptor, 0, 0n, BigInt(bytes)) === 0) return;
  throw new VirtxError(
    "storage",
    "its file system is full, or cannot reserve space; NFS can from version 4.2",
  );
}

/** The runs of blocks with only zeros: the first block of each, and the block after it. */
function* zeroRuns(words: Int32Array, blocks: number): Generator<readonly [number, number]> {
  const isZero = (block: number) => {
    for (let at = block * BLOCK_BYTES / 4, end = at + BLOCK_BYTES / 4; at < end; at++) {
      if (words[at] !== 0) return false;
    }
    return true;
  };
  for (let first = 0, end = 0; first < blocks; first = ++end) {
    while (end < blocks && isZero(end)) end++;
    if (end > first) yield [first, end];
  }
}
