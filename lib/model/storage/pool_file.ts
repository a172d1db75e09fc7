// SPDX-License-Identifier: GPL-2.0-or-later
/** What the files and volumes in a pool are. */

export const POOL_FILE_KINDS = [
  "disk",
  "iso",
  "image",
  "backup",
  "replica",
  "trash",
  "orphan",
  "unknown",
  "other",
] as const;
export type PoolFileKind = (typeof POOL_FILE_KINDS)[number];

/** The most files that one answer lists, and that one request moves to the trash. */
export const POOL_FILES_PAGE_MAX = 10_000;
export const ORPHANS_PER_REQUEST = 1_000;
