// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../model/api.gen.ts";
import { delay } from "../std/delay.ts";
import type { MeasuredContent } from "./drivers/content.ts";
import type { QemuImg } from "./qemu_img.ts";

/** The cluster size of backup images. Copy-on-read fetches whole clusters. */
const CLUSTER_BYTES = 2 ** 16;
/** The most that one read, and one process, copies. */
const READ_BYTES = 4 * 2 ** 20, BATCH_READS = 4_096, BATCH_MIB = 4_096;

/** Copies the changed ranges of a snapshot into the image of an incremental backup. */
export async function copyRanges(
  qemuImg: Pick<QemuImg, "copyRanges">,
  content: MeasuredContent,
  image: string,
  changes: AsyncIterable<readonly Extent[]>,
  signal?: AbortSignal,
  bandwidthMiB = 0,
): Promise<void> {
  let batch: Extent[] = [], mib = 0;
  const flush = async (): Promise<void> => {
    const due = performance.now() + (bandwidthMiB && 1_000 * mib / bandwidthMiB);
    await qemuImg.copyRanges({ ...content, physicalMiB: mib }, image, batch, signal);
    [batch, mib] = [[], 0];
    await delay(Math.max(0, due - performance.now()), signal);
  };
  for await (const extents of changes) {
    signal?.throwIfAborted();
    let done = 0;
    for (const { offset, length } of extents.toSorted((a, b) => a.offset - b.offset)) {
      const end = Math.min(content.bytes, Math.ceil((offset + length) / CLUSTER_BYTES) * CLUSTER_BYTES);
      for (let at = Math.max(done, offset - offset % CLUSTER_BYTES); at < end; at = done) {
        done = Math.min(end, at + READ_BYTES);
        batch.push({ offset: at, length: done - at });
        mib += (done - at) / 2 ** 20;
        if (batch.length >= BATCH_READS || mib >= (4 * bandwidthMiB || BATCH_MIB)) await flush();
      }
    }
  }
  if (batch.length > 0) await flush();
}

/** The space that {@link copyRanges} takes for these changes. */
export async function rangesMiB(
  changes: AsyncIterable<readonly Extent[]>,
  signal?: AbortSignal,
): Promise<number> {
  let clusters = 0;
  for await (const extents of changes) {
    signal?.throwIfAborted();
    let done = 0;
    for (const { offset, length } of extents.toSorted((a, b) => a.offset - b.offset)) {
      const first = Math.max(done, Math.floor(offset / CLUSTER_BYTES));
      done = Math.max(done, Math.ceil((offset + length) / CLUSTER_BYTES));
      clusters += done - first;
    }
  }
  return Math.ceil(clusters * CLUSTER_BYTES / 2 ** 20);
}
