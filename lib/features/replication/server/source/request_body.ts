// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { BATCH_PIECES } from "../../model/pieces.ts";
import { BLOCK_BYTES, type Range } from "../../../../model/storage/disk_ranges.ts";
import { HEADER_BYTES, writeHeader } from "../../../../model/storage/disk_frames.ts";
import { compressChunk } from "../remotes/compression.ts";
import type { Payload } from "../remotes/link.ts";

/** The shorter of the original and its compressed form, which is empty if there is none. */
export function payloadOf(
  original: Uint8Array,
  chunks: readonly Uint8Array[],
  compressionMs: number = 0,
): Payload {
  const compressed = Buffer.concat(chunks);
  const isCompressed = chunks.length > 0 && compressed.length < original.length;
  return {
    content: isCompressed ? compressed : original,
    isCompressed,
    originalBytes: original.length,
    compressionMs,
  };
}

/** Collects the frames of one request. It compresses as it goes, since only that tells when it is full. */
export class RequestBody {
  readonly #buffer: Uint8Array;
  readonly #compresses: boolean;
  readonly #chunks: Uint8Array[] = [];
  #frames = 0;
  #length = 0;
  #compressedUpTo = 0;
  #compressedBytes = 0;
  #compressionMs = 0;

  constructor(buffer: Uint8Array, compresses: boolean) {
    this.#buffer = buffer;
    this.#compresses = compresses;
  }

  isFull(wantedBytes: number): boolean {
    const bytes = this.#compresses ? this.#compressedBytes : this.#length;
    return bytes >= wantedBytes || this.#frames === BATCH_PIECES;
  }

  /** Where the data of the next frame has to be put. */
  room(bytes: number): Uint8Array {
    const start = this.#length + HEADER_BYTES;
    return this.#buffer.subarray(start, start + bytes);
  }

  add(range: Range, isZero: boolean): void {
    writeHeader(this.#buffer, this.#length, range, isZero);
    this.#length += HEADER_BYTES + (isZero ? 0 : range.length);
    this.#frames++;
    if (this.#length - this.#compressedUpTo >= BLOCK_BYTES) this.#compress();
  }

  finish(): Payload {
    this.#compress();
    return payloadOf(this.#buffer.subarray(0, this.#length), this.#chunks, this.#compressionMs);
  }

  #compress(): void {
    if (!this.#compresses || this.#compressedUpTo === this.#length) return;
    const began = performance.now();
    const chunk = compressChunk(this.#buffer.subarray(this.#compressedUpTo, this.#length));
    this.#chunks.push(chunk);
    this.#compressedUpTo = this.#length;
    this.#compressedBytes += chunk.length;
    this.#compressionMs += performance.now() - began;
  }
}
