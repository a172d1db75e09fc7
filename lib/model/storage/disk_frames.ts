// SPDX-License-Identifier: GPL-2.0-or-later
/** How the data of a disk travels between clusters, to a replica or to a vault. */
import { VirtxError } from "../error.ts";
import type { Range } from "./disk_ranges.ts";

/** A frame is an offset (8 bytes), a length (4), whether it is zeros (4), and otherwise its data. */
export const HEADER_BYTES = 16;
/** The most frames in one body. */
export const FRAMES_MAX = 1_024;
export const ZERO_FRAME_MAX_BYTES = 1 << 30;

export function writeHeader(body: Uint8Array, at: number, { offset, length }: Range, isZero: boolean): void {
  const header = new DataView(body.buffer, body.byteOffset + at, HEADER_BYTES);
  header.setBigUint64(0, BigInt(offset));
  header.setUint32(8, length);
  header.setUint32(12, Number(isZero));
}

/** A write to a disk. Without data, it writes zeros. */
export interface Frame extends Range {
  readonly data: Uint8Array | undefined;
}

/** The frames of a body, which refer to its bytes. @throws VirtxError invalid */
export function parseFrames(body: Uint8Array, diskBytes: number): readonly Frame[] {
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength);
  const frames: Frame[] = [];
  for (let at = 0; at < body.length;) {
    if (frames.length === FRAMES_MAX) throw new VirtxError("invalid", "the data has too many frames");
    if (at + HEADER_BYTES > body.length) throw new VirtxError("invalid", "the data is cut short");
    const offset = Number(view.getBigUint64(at));
    const length = view.getUint32(at + 8);
    const isZero = view.getUint32(at + 12) !== 0;
    const start = at + HEADER_BYTES;
    at = start + (isZero ? 0 : length);
    if (at > body.length) throw new VirtxError("invalid", "the data is cut short");
    if (length === 0 || length > ZERO_FRAME_MAX_BYTES || offset + length > diskBytes) {
      throw new VirtxError("invalid", `${length} bytes at ${offset} do not fit the disk`);
    }
    frames.push({ offset, length, data: isZero ? undefined : body.subarray(start, at) });
  }
  return frames;
}
