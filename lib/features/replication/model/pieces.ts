// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides what is sent of a disk, and how it is laid out in a request. */
import { VirtxError } from "../../../model/error.ts";

/** Bytes of a disk. */
export interface Range {
  readonly offset: number;
  readonly length: number;
}

/**
 * - `zero`: the source has zeros.
 * - `send`: its data is sent.
 * - `compare`: its data is sent unless the replica has the same digest.
 * - `fill`: the replica has zeros, so the data is sent unless it is zeros too.
 */
export type Action = "zero" | "send" | "compare" | "fill";

export interface Piece extends Range {
  readonly action: Action;
}

/** The unit in which disks are compared. */
export const BLOCK_BYTES = 256 * 1024;
/** The most data, and the most pieces, in one request. */
export const BATCH_BYTES = 4 << 20;
export const BATCH_PIECES = 1_024;

/** A frame is an offset (8 bytes), a length (4), whether it is zeros (4), and otherwise its data. */
export const HEADER_BYTES = 16;
export const BODY_MAX_BYTES = BATCH_BYTES + BATCH_PIECES * HEADER_BYTES;

const PIECE_BYTES: Readonly<Record<Action, number>> = {
  zero: 1 << 30,
  send: 1 << 20,
  fill: 1 << 20,
  compare: BLOCK_BYTES,
};

/** Adds a range to ascending ones, grown to whole blocks of a disk of this size. */
export function addBlocks(ranges: Range[], { offset, length }: Range, diskBytes: number): void {
  const start = offset - offset % BLOCK_BYTES;
  const end = Math.min(diskBytes, Math.ceil((offset + length) / BLOCK_BYTES) * BLOCK_BYTES);
  const last = ranges.at(-1);
  if (last === undefined || last.offset + last.length < start) {
    ranges.push({ offset: start, length: end - start });
  } else ranges[ranges.length - 1] = { offset: last.offset, length: end - last.offset };
}

/** Cuts a range into pieces that fit into a request. */
export function* piecesOf({ offset, length }: Range, action: Action): Generator<Piece> {
  const step = PIECE_BYTES[action];
  for (let done = 0; done < length; done += step) {
    yield { offset: offset + done, length: Math.min(step, length - done), action };
  }
}

/** Removes the first piece from a list, or only its first blocks if it has more data than `wantedBytes`. */
export function takePiece(pieces: Piece[], wantedBytes: number): Piece | undefined {
  const piece = pieces.shift();
  const length = Math.ceil(wantedBytes / BLOCK_BYTES) * BLOCK_BYTES;
  if (piece === undefined || piece.action === "zero" || piece.length <= length) return piece;
  pieces.unshift({ ...piece, offset: piece.offset + length, length: piece.length - length });
  return { ...piece, length };
}

/** What makes the replica equal to the source, given the ascending ranges in which each has data. */
export function* differences(source: readonly Range[], replica: readonly Range[]): Generator<Piece> {
  const edges = [
    ...new Set([...source, ...replica].flatMap(({ offset, length }) => [offset, offset + length])),
  ]
    .sort((a, b) => a - b);
  const inSource = coverage(source);
  const inReplica = coverage(replica);
  for (const [index, offset] of edges.entries()) {
    const range = { offset, length: (edges[index + 1] ?? offset) - offset };
    if (inSource(offset)) yield* piecesOf(range, inReplica(offset) ? "compare" : "fill");
    else if (inReplica(offset)) yield* piecesOf(range, "zero");
  }
}

/** Tells for ascending offsets whether they are in one of the ranges. */
function coverage(ranges: readonly Range[]): (offset: number) => boolean {
  let index = 0;
  return (offset) => {
    for (let range = ranges[index]; range !== undefined; range = ranges[++index]) {
      if (offset < range.offset + range.length) return offset >= range.offset;
    }
    return false;
  };
}

/** Groups pieces into requests. */
export async function* inBatches(pieces: AsyncIterable<Piece>): AsyncGenerator<readonly Piece[]> {
  let batch: Piece[] = [];
  let bytes = 0;
  for await (const piece of pieces) {
    const size = piece.action === "zero" ? 0 : piece.length;
    if (batch.length === BATCH_PIECES || bytes + size > BATCH_BYTES) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(piece);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

export function isAllZero(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at++) if (bytes[at] !== 0) return false;
  return true;
}

export function writeHeader(body: Uint8Array, at: number, { offset, length }: Range, isZero: boolean): void {
  const header = new DataView(body.buffer, body.byteOffset + at, HEADER_BYTES);
  header.setBigUint64(0, BigInt(offset));
  header.setUint32(8, length);
  header.setUint32(12, Number(isZero));
}

/** A write to a replica. Without data, it writes zeros. */
export interface Frame extends Range {
  readonly data: Uint8Array | undefined;
}

/** The frames of a request, which refer to its bytes. @throws VirtxError invalid */
export function parseFrames(body: Uint8Array, diskBytes: number): readonly Frame[] {
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength);
  const frames: Frame[] = [];
  for (let at = 0; at < body.length;) {
    if (frames.length === BATCH_PIECES) throw new VirtxError("invalid", "the data has too many frames");
    if (at + HEADER_BYTES > body.length) throw new VirtxError("invalid", "the data is cut short");
    const offset = Number(view.getBigUint64(at));
    const length = view.getUint32(at + 8);
    const isZero = view.getUint32(at + 12) !== 0;
    const start = at + HEADER_BYTES;
    at = start + (isZero ? 0 : length);
    if (at > body.length) throw new VirtxError("invalid", "the data is cut short");
    if (length === 0 || length > PIECE_BYTES.zero || offset + length > diskBytes) {
      throw new VirtxError("invalid", `${length} bytes at ${offset} do not fit the disk`);
    }
    frames.push({ offset, length, data: isZero ? undefined : body.subarray(start, at) });
  }
  return frames;
}
