// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Checksums of files that never change. `<file>.sums` holds the CRC-32 of each block, so that a range can be
 * checked without reading the whole file.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { BLOCK_BYTES, blockSums, SUM_BYTES } from "../../posix/block_sums.ts";
import type { Files } from "../../posix/files.ts";
import { PRIVATE_FILE } from "../work_directories.ts";

export const SUMS = ".sums";
/** Blocks per storage call. Short calls can be cancelled, and do not make a slow pool look hung. */
const CALL_BLOCKS = 64;
/** Blocks per access to the list, since each write is synced. */
const BATCH_BLOCKS = 16_384;

/** A file's length, and the SHA-256 of its list of block checksums. */
export interface Checksum {
  readonly length: number;
  readonly sha256: string;
}

/** Cancels hashing, and follows its progress. */
export interface Hashing {
  readonly signal?: AbortSignal | undefined;
  readonly onRead?: (bytes: number) => void;
}

/** Hashes a file, and stores its block checksums durably. */
export async function writeChecksums(files: Files, file: string, hashing: Hashing): Promise<Checksum> {
  const length = (await files.lstat(file))?.size ?? 0, hash = createHash("sha256");
  await files.create(file + SUMS, PRIVATE_FILE);
  for await (const { at, digests } of batches(files, file, length, hashing)) {
    await files.writeAt(file + SUMS, at, digests);
    hash.update(digests);
  }
  return { length, sha256: hash.digest("hex") };
}

/** The checksum that a file with this content would have. */
export function checksumOf(content: Uint8Array<ArrayBuffer>): Checksum {
  return { length: content.length, sha256: createHash("sha256").update(blockSums(content)).digest("hex") };
}

/** Whether a file and its block checksums are unchanged. */
export async function matchesChecksums(
  files: Files,
  file: string,
  { length, sha256 }: Checksum,
  hashing: Hashing,
): Promise<boolean> {
  const facts = await files.lstat(file), hash = createHash("sha256");
  if (!facts?.isFile || facts.size !== length) return false;
  for await (const { at, digests } of batches(files, file, length, hashing)) {
    if (!await isListed(files, file, at, digests)) return false;
    hash.update(digests);
  }
  return hash.digest("hex") === sha256;
}

/** Whether a file's block checksums are its own, so that {@link readChecked} proves its content. */
export async function hasOwnChecksums(
  files: Files,
  file: string,
  { length, sha256 }: Checksum,
): Promise<boolean> {
  const hash = createHash("sha256");
  for (let block = 0; block * BLOCK_BYTES < length; block += BATCH_BLOCKS) {
    hash.update(await files.readStart(file + SUMS, BATCH_BLOCKS * SUM_BYTES, block * SUM_BYTES));
  }
  return hash.digest("hex") === sha256;
}

/** Like Files.readStart, but undefined if a block of the range has changed. */
export async function readChecked(
  files: Files,
  file: string,
  bytes: number,
  offset: number,
): Promise<Uint8Array<ArrayBuffer> | undefined> {
  const first = Math.floor(offset / BLOCK_BYTES), skipped = offset % BLOCK_BYTES;
  const count = Math.ceil((skipped + bytes) / BLOCK_BYTES);
  const data = await files.readStart(file, count * BLOCK_BYTES, first * BLOCK_BYTES);
  const isIntact = await isListed(files, file, first * SUM_BYTES, blockSums(data));
  return isIntact ? data.subarray(skipped, skipped + bytes) : undefined;
}

async function isListed(files: Files, file: string, at: number, digests: Uint8Array): Promise<boolean> {
  return Buffer.compare(await files.readStart(file + SUMS, digests.length, at), digests) === 0;
}

/** The checksums of all blocks, with their offsets in the list. */
async function* batches(
  files: Files,
  file: string,
  length: number,
  { signal, onRead }: Hashing,
): AsyncGenerator<{ readonly at: number; readonly digests: Uint8Array<ArrayBuffer> }> {
  const blocks = Math.ceil(length / BLOCK_BYTES);
  for (let first = 0; first < blocks; first += BATCH_BLOCKS) {
    const count = Math.min(BATCH_BLOCKS, blocks - first), digests = new Uint8Array(count * SUM_BYTES);
    for (let done = 0; done < count; done += CALL_BLOCKS) {
      if (signal?.aborted) {
        throw signal.reason instanceof VirtxError
          ? signal.reason
          : new VirtxError("cancelled", msg`it was cancelled`);
      }
      const offset = (first + done) * BLOCK_BYTES;
      const bytes = Math.min(CALL_BLOCKS * BLOCK_BYTES, length - offset);
      digests.set(await files.digests(file, offset, bytes), done * SUM_BYTES);
      onRead?.(bytes);
    }
    yield { at: first * SUM_BYTES, digests };
  }
}
