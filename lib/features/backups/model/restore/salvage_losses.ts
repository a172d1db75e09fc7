// SPDX-License-Identifier: GPL-2.0-or-later
import { endOf, type Range, totalBytes } from "../../../../model/storage/disk_ranges.ts";
import { listed } from "../../../../std/listed.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

/** Warnings travel in a header, and in gossip. */
const LISTED_RANGES = 20;

/** What a restore that salvages tells of a disk. Nothing if all of it is there. */
export function lostRangesNotes(path: string, lost: readonly Range[]): readonly string[] {
  if (lost.length === 0) return [];
  const ranges = listed(lost.map((range) => `${range.offset}-${endOf(range) - 1}`), LISTED_RANGES);
  const rest = lost.length > LISTED_RANGES
    ? ` (${totalBytes(lost)} in all; a download lists every range)`
    : "";
  return [`bytes ${ranges} of ${quoteIfNeeded(path)} are lost, and zero${rest}`];
}
