// SPDX-License-Identifier: GPL-2.0-or-later
/** The CRC-32 of each block, big-endian. Without SHA instructions, SHA-256 is slower than the storage. */
import { crc32 } from "node:zlib";

export const BLOCK_BYTES = 64 << 10, SUM_BYTES = 4;
const READ_BYTES = 16 * BLOCK_BYTES;

/** The last block may be shorter. */
export function blockSums(data: Uint8Array): Uint8Array<ArrayBuffer> {
  const sums = new DataView(new ArrayBuffer(SUM_BYTES * Math.ceil(data.length / BLOCK_BYTES)));
  for (let at = 0; at < data.length; at += BLOCK_BYTES) {
    sums.setUint32(at / BLOCK_BYTES * SUM_BYTES, crc32(data.subarray(at, at + BLOCK_BYTES)));
  }
  return new Uint8Array(sums.buffer);
}

/** The same for the next bytes of a file. Blocks beyond its end get 0. */
export async function readBlockSums(file: Deno.FsFile, bytes: number): Promise<Uint8Array<ArrayBuffer>> {
  const sums = new Uint8Array(SUM_BYTES * Math.ceil(bytes / BLOCK_BYTES)), data = new Uint8Array(READ_BYTES);
  for (let at = 0; at < bytes; at += READ_BYTES) {
    let length = 0, count: number | null;
    while ((count = await file.read(data.subarray(length, bytes - at)))) length += count;
    sums.set(blockSums(data.subarray(0, length)), at / BLOCK_BYTES * SUM_BYTES);
  }
  data.buffer.transfer(0); // frees it without waiting for the collector
  return sums;
}
