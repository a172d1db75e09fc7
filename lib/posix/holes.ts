// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { Range } from "../model/storage/disk_ranges.ts";
import { openLibc } from "./open_libc.ts";

const SYMBOLS = {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
  lseek: { parameters: ["i32", "i64", "i32"], result: "i64", nonblocking: true },
  pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize", nonblocking: true },
  fallocate: { parameters: ["i32", "i32", "i64", "i64"], result: "i32", nonblocking: true },
} as const satisfies Deno.ForeignLibraryInterface;

/** From <unistd.h> and <linux/falloc.h>. */
const SEEK_DATA = 3, KEEP_SIZE = 1, PUNCH_HOLE = 2;
const SEEK_HOLE = 4;
const READ_ONLY_CLOEXEC = 0o2_000_000;
const WRITE_ONLY_CLOEXEC = 0o2_000_001;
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

/** How many extents one call lists. */
const EXTENTS_MAX = 1_024;

/**
 * The next extents of a file that are not holes, from an offset on. None at the end of the file. Whatever the
 * file system cannot tell apart counts as data.
 * @throws VirtxError storage
 */
export async function dataExtents(path: string, from: number): Promise<Range[]> {
  using library = openLibc(SYMBOLS);
  const { open, close, lseek } = library.symbols;
  const descriptor = await open(new TextEncoder().encode(`${path}\0`), READ_ONLY_CLOEXEC);
  if (descriptor < 0) throw new VirtxError("storage", "it cannot be opened");
  const seek = async (offset: number, whence: number): Promise<number> =>
    Number(await lseek(descriptor, BigInt(offset), whence));
  try {
    const size = await seek(0, Deno.SeekMode.End);
    if (size < 0) throw new VirtxError("storage", "it cannot be read");
    const extents: Range[] = [];
    for (let at = from; at < size && extents.length < EXTENTS_MAX;) {
      // errno is lost on another thread, so only a hole at `at` proves that a failed search found no data.
      const found = await seek(at, SEEK_DATA);
      if (found < 0 && await seek(at, SEEK_HOLE) === at) break;
      const offset = Math.max(at, found);
      const hole = await seek(offset, SEEK_HOLE);
      at = hole > offset ? hole : size;
      extents.push({ offset, length: at - offset });
    }
    return extents;
  } finally {
    await close(descriptor);
  }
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

/**
 * Like {@link allocate}, for a file that a guest may be writing to, and so without its lock.
 * @returns false if the file cannot be opened, or its file system is full or cannot reserve space
 */
export async function reserve(path: string, bytes: number): Promise<boolean> {
  using library = openLibc(SYMBOLS);
  const { open, close, fallocate } = library.symbols;
  const descriptor = await open(new TextEncoder().encode(`${path}\0`), WRITE_ONLY_CLOEXEC);
  if (descriptor < 0) return false;
  try {
    return await fallocate(descriptor, 0, 0n, BigInt(bytes)) === 0;
  } finally {
    await close(descriptor);
  }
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
