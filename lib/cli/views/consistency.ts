// SPDX-License-Identifier: GPL-2.0-or-later
import type { Consistency } from "../../model/storage/snapshot.ts";

/** What the disks in a snapshot or a backup are like, for a table. */
export const CONSISTENCY_WORDS: Readonly<Record<Consistency, string>> = {
  off: "off",
  memory: "with memory",
  frozen: "frozen",
  crash: "not frozen",
};
