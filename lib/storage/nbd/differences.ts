// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the clusters in which two images differ, by reading both. */
import { Buffer } from "node:buffer";
import { addBlocks, endOf, type Range, rangesOutside, splitRange } from "../../model/storage/disk_ranges.ts";
import type { Content } from "../content.ts";
import type { Images, OpenImage } from "./images.ts";

/** That of the images of backups. */
const CLUSTER_BYTES = 64 << 10;
const READ_BYTES = 4 << 20;
const WINDOW_BYTES = 16 * 2 ** 30;

/** What has changed between two contents, window by window. Holes are not read. The later may be larger. */
export async function* changesBetween(
  images: Images,
  earlier: Content,
  later: Content,
  signal: AbortSignal,
): AsyncGenerator<readonly Range[]> {
  await using before = await images.open(earlier, { access: "read" });
  await using after = await images.open(later, { access: later.isUnlocked ? "peek" : "read" });
  for (const window of splitRange({ offset: 0, length: after.bytes }, WINDOW_BYTES)) {
    const length = Math.min(window.length, before.bytes - window.offset);
    const old = length > 0 ? await before.data({ ...window, length }, CLUSTER_BYTES) : [];
    const added = rangesOutside(await after.data(window, CLUSTER_BYTES), old);
    yield [...added, ...await differingClusters(before, after, old, signal)];
  }
}

/** @param ranges ascending, and within both images */
export async function differingClusters(
  before: OpenImage,
  after: OpenImage,
  ranges: readonly Range[],
  signal: AbortSignal,
): Promise<readonly Range[]> {
  const old = Buffer.alloc(READ_BYTES);
  const current = Buffer.alloc(READ_BYTES);
  const differing: Range[] = [];
  for (const { offset, length } of ranges.values().flatMap((range) => splitRange(range, READ_BYTES))) {
    signal.throwIfAborted();
    await Promise.all([
      before.read(old.subarray(0, length), offset),
      after.read(current.subarray(0, length), offset),
    ]);
    for (const cluster of splitRange({ offset: 0, length }, CLUSTER_BYTES)) {
      const end = endOf(cluster);
      if (old.compare(current, cluster.offset, end, cluster.offset, end) === 0) continue;
      addBlocks(differing, { ...cluster, offset: offset + cluster.offset }, after.bytes, CLUSTER_BYTES);
    }
  }
  return differing;
}
