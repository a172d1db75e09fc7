// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { parseFrames, ZERO_FRAME_MAX_BYTES } from "../../../../model/storage/disk_frames.ts";
import {
  addBlocks,
  endOf,
  type Range,
  rangesOutside,
  splitRange,
  totalBytes,
} from "../../../../model/storage/disk_ranges.ts";
import { awaitedLater } from "../../../../std/background.ts";
import type { OpenImage } from "../../../../storage/nbd/images.ts";
import { CLUSTER_BYTES, READ_MAX_BYTES, WINDOW_BYTES } from "../../schema/vault_protocol.ts";
import { clustersOf, digestOf } from "./cluster_digests.ts";
import type { ExtentsRequest, SourceReader } from "./source_reader.ts";

/** So many reads are at the source, on the line or being written at a time. */
const READS_IN_FLIGHT = 3;

export interface DiskCopy extends Pick<ExtentsRequest, "backup" | "disk" | "since"> {
  readonly reader: SourceReader;
  readonly vm: string;
  /** It may have any content, unless `since` says what it has. */
  readonly image: OpenImage;
  /** Set if it may have compressed clusters, which cannot be overwritten. */
  readonly clearsFirst: boolean;
  readonly signal: AbortSignal;
  /** Called before data is written. @throws VirtxError limit_exceeded, no_space */
  readonly admit: (bytes: number) => Promise<void>;
  /** Gets how far the disk is, in bytes. */
  readonly onProgress: (offset: number) => void;
}

/**
 * Makes an image equal to a disk in a backup of the source. If the source knows what has changed, only that
 * is read. Otherwise both sides read all their data, and only the clusters that differ cross the line.
 */
export async function copyDisk(copy: DiskCopy): Promise<void> {
  const { reader, vm, backup, disk, since, image, signal, onProgress } = copy;
  const pending: Promise<void>[] = [];
  try {
    for (const window of splitRange({ offset: 0, length: image.bytes }, WINDOW_BYTES)) {
      const { incremental, items } = await reader.extents(vm, { backup, disk, offset: window.offset, since });
      if (incremental && since === undefined) throw badAnswer();
      const wanted = checkedClusters(items, window);
      const present = incremental ? [] : await image.data(window, CLUSTER_BYTES);
      for (const gone of rangesOutside(present, wanted)) {
        for (const part of splitRange(gone, ZERO_FRAME_MAX_BYTES)) await image.write(part, undefined);
      }
      const absent = rangesOutside(wanted, present);
      const reads = [
        ...inReads(rangesOutside(wanted, absent)).map((ranges) => ({ ranges, mode: "compare" as const })),
        ...inReads(absent).map((ranges) => ({
          ranges,
          mode: incremental ? "change" as const : "fill" as const,
        })),
      ].sort((a, b) => startOf(a.ranges) - startOf(b.ranges));
      for (const { ranges, mode } of reads) {
        signal.throwIfAborted();
        if (pending.length === READS_IN_FLIGHT) await pending.shift();
        pending.push(awaitedLater(copyRanges(copy, ranges, mode)));
        onProgress(startOf(ranges));
      }
    }
    await Promise.all(pending);
  } finally {
    await Promise.allSettled(pending);
  }
  await image.flush();
}

/**
 * @param mode
 * - `change`: the ranges have changed.
 * - `fill`: the image has zeros there.
 * - `compare`: the image has data there, which may be the right data.
 */
async function copyRanges(
  { reader, vm, backup, disk, image, clearsFirst, admit }: DiskCopy,
  ranges: readonly Range[],
  mode: "change" | "fill" | "compare",
): Promise<void> {
  const digests = mode === "compare" ? await digestsOf(image, ranges) : undefined;
  const body = await reader.read(vm, { backup, disk, ranges, digests });
  const frames = parseFrames(body, image.bytes);
  const isAscending = frames.every(({ offset }, at) =>
    offset >= endOf(frames[at - 1] ?? { offset: 0, length: 0 })
  );
  const isWhole = mode === "compare" || totalBytes(frames) === totalBytes(ranges);
  if (!isAscending || !isWhole || rangesOutside(frames, ranges).length > 0) throw badAnswer();
  // Even a few zeros take a cluster of tables, and a few bytes one of data.
  await admit(body.length + frames.length * CLUSTER_BYTES);
  for (const frame of frames) {
    if (frame.data ? clearsFirst : mode !== "fill") await image.write(frame, undefined);
    if (frame.data) await image.write(frame, frame.data);
  }
  body.buffer.transfer(0); // frees it without waiting for the collector
}

async function digestsOf(image: OpenImage, ranges: readonly Range[]): Promise<string> {
  const data = new Uint8Array(totalBytes(ranges));
  let at = 0;
  for (const { offset, length } of ranges) await image.read(data.subarray(at, at += length), offset);
  const digests = Buffer.concat(Array.from(clustersOf(ranges, data), digestOf)).toString("base64");
  data.buffer.transfer(0);
  return digests;
}

/** Grows the source's extents to whole clusters. They must be ascending, and within their window. */
function checkedClusters(extents: readonly Range[], window: Range): readonly Range[] {
  const clusters: Range[] = [];
  let end = window.offset;
  for (const extent of extents) {
    if (extent.offset < end || endOf(extent) > endOf(window)) throw badAnswer();
    end = endOf(extent);
    addBlocks(clusters, extent, endOf(window), CLUSTER_BYTES);
  }
  return clusters;
}

/** Groups ranges of whole clusters into requests. */
function inReads(ranges: readonly Range[]): readonly (readonly Range[])[] {
  const reads: Range[][] = [];
  let bytes = Infinity;
  for (const part of ranges.flatMap((range) => [...splitRange(range, READ_MAX_BYTES)])) {
    if (bytes + part.length > READ_MAX_BYTES) {
      reads.push([]);
      bytes = 0;
    }
    reads.at(-1)?.push(part);
    bytes += part.length;
  }
  return reads;
}

function startOf([first]: readonly Range[]): number {
  return first?.offset ?? 0;
}

function badAnswer(): VirtxError {
  return new VirtxError("conflict", msg`the source has sent other parts of a disk than were asked for`);
}
