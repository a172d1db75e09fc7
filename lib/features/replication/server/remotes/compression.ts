// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A compressed body is a series of chunks: the stored length (4 bytes), the original length (4), and a zstd
 * frame, or the original if the lengths are equal. So a sender can add chunks until a request is full.
 */
import { constants, zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { VirtxError } from "../../../../model/error.ts";

const CHUNK_HEADER_BYTES = 8;
/** Level 1 leaves a tenth more of system files. */
const OPTIONS = { chunkSize: 1 << 17, params: { [constants.ZSTD_c_compressionLevel]: 3 } };

/** Blocks the event loop, as the runtime's asynchronous zstd does too: about 15 ms for a MiB. */
export function compressChunk(original: Uint8Array): Uint8Array {
  const compressed = zstdCompressSync(original, OPTIONS);
  const stored = compressed.length < original.length ? compressed : original;
  const chunk = new Uint8Array(CHUNK_HEADER_BYTES + stored.length);
  const header = new DataView(chunk.buffer);
  header.setUint32(0, stored.length);
  header.setUint32(4, original.length);
  chunk.set(stored, CHUNK_HEADER_BYTES);
  return chunk;
}

/** @returns the used part of `into` @throws VirtxError invalid: it is damaged, or does not fit */
export function decompress(body: Uint8Array, into: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength);
  let length = 0;
  try {
    for (let at = 0; at < body.length;) {
      const start = at + CHUNK_HEADER_BYTES;
      const originalBytes = view.getUint32(at + 4);
      at = start + view.getUint32(at);
      if (at > body.length || length + originalBytes > into.length) throw new RangeError("it is too long");
      const stored = body.subarray(start, at);
      const original = stored.length === originalBytes
        ? stored
        : zstdDecompressSync(stored, { chunkSize: OPTIONS.chunkSize, maxOutputLength: originalBytes });
      // The runtime accepts a frame that is cut short.
      if (original.length !== originalBytes) throw new RangeError("it has another length");
      into.set(original, length);
      length += originalBytes;
    }
  } catch (cause) {
    throw new VirtxError("invalid", "the compressed data is damaged or too long", { cause });
  }
  return into.subarray(0, length);
}
