// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Measures what a new copy of a disk does to the data of an earlier one. It reads the vault's own files, so
 * that neither the source's word nor an interrupted transfer can hide a change.
 */
import { rangesOutside, splitRange, totalBytes } from "../../../../model/storage/disk_ranges.ts";
import type { Content } from "../../../../storage/content.ts";
import { differingClusters } from "../../../../storage/nbd/differences.ts";
import { Qcow2Reader } from "../../../../storage/qcow2_reader.ts";
import type { DataChange } from "../../model/vault_guard.ts";
import { CLUSTER_BYTES, WINDOW_BYTES } from "../../schema/vault_protocol.ts";
import type { VaultSite } from "./site.ts";

/** @param later undefined if the disk has vanished */
export async function measureChange(
  { store, images }: Pick<VaultSite, "store" | "images">,
  earlier: Content,
  later: Content | undefined,
  signal: AbortSignal,
): Promise<DataChange> {
  await using before = await images.open(earlier, { access: "read" });
  await using after = later && await images.open(later, { access: "read" });
  // The two can only differ where a file has clusters that is in just one of their chains.
  const ownFiles = later ? [...filesOf(earlier).symmetricDifference(filesOf(later))] : [];
  const readers = await Array.fromAsync(ownFiles, (file) => Qcow2Reader.open(store.tree.files, file));
  // An increment has nothing but changes, so its content need not be read.
  const isIncrement = later?.bases?.[0]?.file === earlier.file;
  const change = { before: 0, erased: 0, overwritten: 0 };
  for (const window of splitRange({ offset: 0, length: before.bytes }, WINDOW_BYTES)) {
    signal.throwIfAborted();
    const data = await before.data(window, CLUSTER_BYTES);
    let untouched = after ? data : [];
    for (const reader of readers) {
      untouched = rangesOutside(
        untouched,
        await reader.allocated(window.offset, window.offset + window.length),
      );
    }
    const touched = rangesOutside(data, untouched);
    const length = Math.min(window.length, (after?.bytes ?? 0) - window.offset);
    const remaining = after && length > 0 ? await after.data({ ...window, length }, CLUSTER_BYTES) : [];
    const erased = rangesOutside(touched, remaining);
    const rewritten = rangesOutside(touched, erased);
    change.before += totalBytes(data);
    change.erased += totalBytes(erased);
    change.overwritten += totalBytes(
      after && !isIncrement ? await differingClusters(before, after, rewritten, signal) : rewritten,
    );
  }
  return change;
}

function filesOf(content: Content): ReadonlySet<string> {
  return new Set([content, ...content.bases ?? []].map(({ file }) => file));
}
