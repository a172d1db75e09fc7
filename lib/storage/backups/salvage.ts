// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads what is left of a disk in a damaged backup. Only bytes that match their checksums count. */
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { joinedRanges, type Range, rangesOutside, splitRange } from "../../model/storage/disk_ranges.ts";
import { BLOCK_BYTES } from "../../posix/block_sums.ts";
import type { Files } from "../../posix/files.ts";
import { Qcow2Reader } from "../qcow2_reader.ts";
import { readChecked } from "./checksums.ts";
import { ifDamaged } from "./damage.ts";
import type { BackupFile } from "./layout.ts";

/** The part of a disk that one table of a backup's image maps. */
const TABLE_SPAN_BYTES = 512 << 20;

/**
 * The parts of a range that may have data, and those of which no table is left. The rest is zero.
 * @param chain the latest first
 */
export async function salvagedExtents(
  files: Files,
  chain: readonly BackupFile[],
  range: Range,
): Promise<{ readonly items: readonly Range[]; readonly damaged: readonly Range[] }> {
  const mapped: Range[] = [];
  const unmapped: Range[] = [];
  for (const image of await openAll(files, chain)) {
    for (const span of splitRange(range, TABLE_SPAN_BYTES)) {
      const runs = await unlessDamaged(image?.runs(span.offset, span.offset + span.length));
      if (runs === undefined) unmapped.push(span);
      for (const run of runs ?? []) mapped.push(run);
    }
  }
  const items = joinedRanges(mapped);
  return { items, damaged: rangesOutside(joinedRanges(unmapped), items) };
}

/** The bytes of a range, with zeros in the parts that are `damaged`. */
export async function salvagedBytes(
  files: Files,
  chain: readonly BackupFile[],
  range: Range,
): Promise<{ readonly bytes: Uint8Array<ArrayBuffer>; readonly damaged: readonly Range[] }> {
  const images = await openAll(files, chain);
  const bytes = new Uint8Array(range.length);
  const damaged: Range[] = [];
  for (const block of splitRange(range, BLOCK_BYTES)) {
    const start = block.offset - range.offset;
    const part = bytes.subarray(start, start + block.length);
    if (await unlessDamaged(readBlock(images, part, block.offset))) continue;
    part.fill(0);
    damaged.push(block);
  }
  return { bytes, damaged: joinedRanges(damaged) };
}

/** Returns whether it could. Damage in a base does not matter where a later image has replaced the data. */
async function readBlock(
  [image, ...bases]: readonly (Qcow2Reader | undefined)[],
  bytes: Uint8Array,
  offset: number,
): Promise<boolean> {
  if (image === undefined) return false;
  const runs = await image.runs(offset, offset + bytes.length);
  const needsBase = bases.length > 0 && rangesOutside([{ offset, length: bytes.length }], runs).length > 0;
  if (needsBase && !await readBlock(bases, bytes, offset)) return false;
  // Reading ahead would let a damaged block take its neighbours with it.
  await image.readInto(bytes, offset, 0);
  return true;
}

/** Undefined for an image whose header or top table is damaged. */
function openAll(files: Files, chain: readonly BackupFile[]): Promise<(Qcow2Reader | undefined)[]> {
  return Array.fromAsync(
    chain,
    ({ backup, file }) =>
      unlessDamaged(Qcow2Reader.open(files, file, async (bytes, offset) => {
        const data = backup.manifest.checksums
          ? await readChecked(files, file, bytes, offset)
          : await files.readStart(file, bytes, offset);
        if (data === undefined) throw new VirtxError("invalid", msg`checksum mismatch`);
        return data;
      })),
  );
}

/** A pool that hangs or fails remains an error. */
async function unlessDamaged<T>(read: Promise<T> | undefined): Promise<T | undefined> {
  try {
    return await read;
  } catch (error) {
    const isUnreadable = error instanceof VirtxError && ["invalid", "not_found"].includes(error.kind);
    return isUnreadable ? undefined : await ifDamaged(undefined)(error);
  }
}
