// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../std/delay.ts";

/** Small enough to be handled in a few milliseconds, and to die in V8's young generation. */
const BLOCK_BYTES = 64 * 1024;
const NEWLINE = 0x0a;
/** A read from the page cache can end without a turn of the event loop. So a reader pauses this often. */
const SLICE_MS = 5;

/**
 * Reads a text file in blocks of whole lines, from its start or from its end. What is appended meanwhile is
 * left out, and a missing file has no blocks.
 */
export async function* lineBlocks(
  path: string,
  from: "start" | "end",
  blockBytes: number = BLOCK_BYTES,
): AsyncGenerator<string> {
  using file = await Deno.open(path).catch((error) => {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    return undefined;
  });
  if (file === undefined) return;
  const source: ByteSource = {
    size: async () => (await file.stat()).size,
    read(offset, buffer) {
      file.seekSync(offset, Deno.SeekMode.Start);
      return fill(file, buffer);
    },
  };
  yield* lineBlocksOf(source, from, blockBytes);
}

/** A file that may grow or shrink. */
export interface ByteSource {
  size(): Promise<number>;
  /** Returns as many bytes as the buffer has, unless the file ends. It need not use the buffer. */
  read(offset: number, buffer: Uint8Array): Promise<Uint8Array>;
}

/** See {@link lineBlocks}. */
export async function* lineBlocksOf(
  source: ByteSource,
  from: "start" | "end",
  blockBytes: number,
): AsyncGenerator<string> {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  let buffer = new Uint8Array(blockBytes);
  let start = 0;
  let end = await source.size();
  let resumedAt = performance.now();
  while (start < end) {
    if (performance.now() - resumedAt >= SLICE_MS) {
      await delay(1);
      resumedAt = performance.now();
    }
    const length = Math.min(buffer.length, end - start);
    const bytes = await source.read(from === "start" ? start : end - length, buffer.subarray(0, length));
    if (bytes.length < length) { // a failed write was taken back
      end = Math.min(end - 1, await source.size());
      continue;
    }
    const lines = length === end - start ? bytes : wholeLines(bytes, from);
    if (from === "start") start += lines.length;
    else end -= lines.length;
    if (lines.length > 0) yield decoder.decode(lines);
    else buffer = new Uint8Array(2 * buffer.length);
  }
}

function wholeLines(bytes: Uint8Array, from: "start" | "end"): Uint8Array {
  if (from === "start") return bytes.subarray(0, bytes.lastIndexOf(NEWLINE) + 1);
  const newline = bytes.indexOf(NEWLINE);
  return bytes.subarray(newline < 0 ? bytes.length : newline + 1);
}

async function fill(file: Deno.FsFile, buffer: Uint8Array): Promise<Uint8Array> {
  let length = 0;
  while (length < buffer.length) {
    const read = await file.read(buffer.subarray(length));
    if (read === null) break;
    length += read;
  }
  return buffer.subarray(0, length);
}
