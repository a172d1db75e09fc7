// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides what is sent of a disk, and how it is laid out in a request. */
import { FRAMES_MAX, HEADER_BYTES, ZERO_FRAME_MAX_BYTES } from "../../../model/storage/disk_frames.ts";
import { BLOCK_BYTES, type Range } from "../../../model/storage/disk_ranges.ts";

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

/** The most data, and the most pieces, in one request. */
export const BATCH_BYTES = 4 << 20;
export const BATCH_PIECES = FRAMES_MAX;

export const BODY_MAX_BYTES = BATCH_BYTES + BATCH_PIECES * HEADER_BYTES;

const PIECE_BYTES: Readonly<Record<Action, number>> = {
  zero: ZERO_FRAME_MAX_BYTES,
  send: 1 << 20,
  fill: 1 << 20,
  compare: BLOCK_BYTES,
};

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
