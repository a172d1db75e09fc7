// SPDX-License-Identifier: GPL-2.0-or-later
import { zstdDecompressSync } from "node:zlib";

const RLE_BLOCK = 1;

/**
 * Decompresses the zstd frame at the start of some bytes. Undefined unless it holds exactly `bytes`. qcow2
 * only records in which sector a frame ends, and the decoder rejects what follows.
 */
export function decompressFrame(data: Uint8Array, bytes: number): Uint8Array | undefined {
  try {
    const frame = data.subarray(0, frameLength(data));
    const content = zstdDecompressSync(frame, { maxOutputLength: bytes, chunkSize: bytes + 64 });
    return content.length === bytes ? content : undefined;
  } catch {
    return undefined;
  }
}

/** RFC 8878, 3.1.1. @throws RangeError it is cut short */
function frameLength(data: Uint8Array): number {
  const view = new DataView(data.buffer, data.byteOffset, data.byteLength);
  const descriptor = view.getUint8(4);
  const isSingleSegment = (descriptor & 0x20) !== 0;
  const contentSizeBytes = descriptor >> 6 === 0 ? Number(isSingleSegment) : 1 << (descriptor >> 6);
  const dictionaryIdBytes = (1 << (descriptor & 3)) >> 1;
  const checksumBytes = descriptor & 4;
  let at = 5 + Number(!isSingleSegment) + dictionaryIdBytes + contentSizeBytes;
  for (let isLast = false; !isLast;) {
    const header = view.getUint16(at, true) | view.getUint8(at + 2) << 16;
    isLast = (header & 1) !== 0;
    at += 3 + ((header >> 1 & 3) === RLE_BLOCK ? 1 : header >> 3);
  }
  return at + checksumBytes;
}
