// SPDX-License-Identifier: GPL-2.0-or-later
/** Parts of a disk. Lists of them are ascending, and do not overlap. */

/** Bytes of a disk. */
export interface Range {
  readonly offset: number;
  readonly length: number;
}

/** The unit in which replicas are compared. */
export const BLOCK_BYTES = 256 * 1024;

/** Adds a range to ascending ones, grown to whole blocks of a disk of this size. */
export function addBlocks(
  ranges: Range[],
  { offset, length }: Range,
  diskBytes: number,
  blockBytes: number = BLOCK_BYTES,
): void {
  const start = offset - offset % blockBytes;
  const end = Math.min(diskBytes, Math.ceil((offset + length) / blockBytes) * blockBytes);
  const last = ranges.at(-1);
  if (last === undefined || last.offset + last.length < start) {
    ranges.push({ offset: start, length: end - start });
  } else ranges[ranges.length - 1] = { offset: last.offset, length: end - last.offset };
}

/** The parts of `ranges` that lie outside `others`. */
export function rangesOutside(ranges: readonly Range[], others: readonly Range[]): Range[] {
  const result: Range[] = [];
  let first = 0;
  for (const range of ranges) {
    let { offset } = range;
    const end = endOf(range);
    for (let other = others[first]; other && other.offset < end; other = others[++first]) {
      if (other.offset > offset) result.push({ offset, length: other.offset - offset });
      offset = Math.max(offset, endOf(other));
      if (offset >= end) break; // it may reach into the next range
    }
    if (offset < end) result.push({ offset, length: end - offset });
  }
  return result;
}

/** Sorts ranges, and joins those that touch. */
export function joinedRanges(ranges: readonly Range[]): readonly Range[] {
  const result: { offset: number; length: number }[] = [];
  for (const { offset, length } of ranges.toSorted((a, b) => a.offset - b.offset)) {
    const last = result.at(-1);
    if (last === undefined || offset > last.offset + last.length) result.push({ offset, length });
    else last.length = Math.max(last.length, offset + length - last.offset);
  }
  return result;
}

/** Cuts a range into parts of at most this length. */
export function* splitRange({ offset, length }: Range, maxBytes: number): Generator<Range> {
  for (let done = 0; done < length; done += maxBytes) {
    yield { offset: offset + done, length: Math.min(maxBytes, length - done) };
  }
}

export function endOf({ offset, length }: Range): number {
  return offset + length;
}

export function totalBytes(ranges: readonly Range[]): number {
  return ranges.reduce((sum, { length }) => sum + length, 0);
}

export function isAllZero(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at++) if (bytes[at] !== 0) return false;
  return true;
}
