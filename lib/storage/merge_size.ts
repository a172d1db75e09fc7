// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds from the tables of two images how much the merge of one into the other has to allocate. */
import { endOf, joinedRanges, type Range, rangesOutside, totalBytes } from "../model/storage/disk_ranges.ts";
import type { Files } from "../posix/files.ts";
import type { Content } from "./content.ts";
import { Qcow2Reader } from "./qcow2_reader.ts";

/** What file systems allocate at least. */
const BLOCK_BYTES = 4_096;

/**
 * The bytes of a layer for which its parent has no space yet. If a guest writes to the layer, this lacks
 * what it has written since its last flush.
 * @param layer the real path of a qcow2 file
 * @throws VirtxError invalid: the tables cannot be read
 */
export async function bytesToAllocate(
  files: Files,
  layer: string,
  parent: Pick<Content, "file" | "format">,
): Promise<number> {
  const upper = await Qcow2Reader.open(files, layer);
  const lower = parent.format === "qcow2" ? await Qcow2Reader.open(files, parent.file) : undefined;
  const unitBytes = lower?.allocationBytes ?? BLOCK_BYTES;
  let bytes = 0;
  for (const table of upper.tableIndexes) {
    const span = { offset: table * upper.tableSpanBytes, length: upper.tableSpanBytes };
    const written = (await upper.storedRanges(span)).map((range) => widened(range, unitBytes));
    const present = await (lower?.storedRanges(span) ?? extentsIn(files, parent.file, span));
    bytes += totalBytes(rangesOutside(joinedRanges(written), present));
  }
  return bytes;
}

function widened(range: Range, unitBytes: number): Range {
  const offset = range.offset - range.offset % unitBytes;
  return { offset, length: Math.ceil(endOf(range) / unitBytes) * unitBytes - offset };
}

async function extentsIn(files: Files, file: string, span: Range): Promise<readonly Range[]> {
  const found: Range[] = [];
  for (let from = span.offset; from < endOf(span);) {
    const extents = await files.dataExtents(file, from);
    const last = extents.at(-1);
    if (last === undefined) break;
    found.push(...extents);
    from = endOf(last);
  }
  return found;
}
