// SPDX-License-Identifier: GPL-2.0-or-later
import { awaitedLater } from "../std/background.ts";
import type { Files } from "./files.ts";

/** Each write waits for stable storage, so chunks are collected into pieces. */
const PIECE_BYTES = 4 << 20;

/**
 * Writes a stream into an existing file, in order and in constant memory. Returns the offset of its end.
 * @param chunks each is copied before the next is requested
 */
export async function writeStream(
  files: Pick<Files, "writeAt">,
  path: string,
  offset: number,
  chunks: AsyncIterable<Uint8Array>,
): Promise<number> {
  let piece: Uint8Array<ArrayBuffer> | undefined, length = 0, writing: Promise<void> | undefined;
  const flush = async () => {
    await writing;
    writing = piece && awaitedLater(files.writeAt(path, offset, piece.subarray(0, length), true));
    [piece, offset, length] = [undefined, offset + length, 0];
  };
  try {
    for await (let rest of chunks) {
      while (rest.length > 0) {
        const part = rest.subarray(0, PIECE_BYTES - length);
        (piece ??= new Uint8Array(PIECE_BYTES)).set(part, length);
        rest = rest.subarray(part.length);
        if ((length += part.length) === PIECE_BYTES) await flush();
      }
    }
    await flush();
  } finally {
    await writing;
  }
  return offset;
}
