// SPDX-License-Identifier: GPL-2.0-or-later
/** The verdict on a backup as an off-site target records it at the upload. */
import type { OffsiteBackup } from "../../../model/api.gen.ts";
import { type BackupState, lackedPaths, type Verdict } from "../../../model/storage/backup_verdict.ts";

/** Damaged backups are not uploaded. Skipped disks leave a backup `complete` here, and are in its `lacks`. */
export const OFFSITE_STATES = ["complete", "partial", "suspect"] as const;

type Recorded = Pick<OffsiteBackup, "state" | "lacks">;

export function recordedVerdict(verdict: Verdict): Recorded {
  const { state } = verdict;
  return {
    state: state === "skipped" ? "complete" : state === "damaged" ? "suspect" : state,
    lacks: lackedPaths(verdict),
  };
}

/** Retention has to count a backup without a recorded state as good, or that would never expire. */
export function offsiteState({ state }: Recorded): BackupState {
  return state ?? "complete";
}
