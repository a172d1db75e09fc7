// SPDX-License-Identifier: GPL-2.0-or-later
/** The record of the bitmaps that have outlived the layers in which they began. */
import * as z from "zod";
import type { MergedBitmaps } from "../../model/storage/bitmap_trust.ts";
import { parseIfJson } from "../../std/json.ts";
import { readMark, withMark } from "../marks.ts";

/** More than a VM has disks. */
const LOSSES_KEPT = 32;

const StoredFile = z.object({ file: z.string(), inode: z.string().optional() });
const StoredMerges = z.array(
  z.object({ names: z.array(z.string()), from: StoredFile, into: StoredFile.optional() }),
);

/** Read it from the definition, not from live XML. A damaged record is empty. */
export function readMerges(xml: string): readonly MergedBitmaps[] {
  return StoredMerges.safeParse(parseIfJson(readMark(xml, "merged") ?? "[]")).data ?? [];
}

export function withMerges(xml: string, merges: readonly MergedBitmaps[]): string {
  return withMark(xml, "merged", JSON.stringify(merges));
}

/** Records bitmaps whose first part is lost. */
export function withLosses(xml: string, losses: readonly MergedBitmaps[]): string {
  if (losses.length === 0) return xml;
  const { merged = [], lost = [] } = Object.groupBy(readMerges(xml), ({ into }) => into ? "merged" : "lost");
  return withMerges(xml, [...merged, ...[...lost, ...losses].slice(-LOSSES_KEPT)]);
}
