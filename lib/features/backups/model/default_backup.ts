// SPDX-License-Identifier: GPL-2.0-or-later
/** Which backup is meant if the user names none. */
import { VirtxError } from "../../../model/error.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import {
  type BackupState,
  isGood,
  isTrusted,
  judgeBackup,
  latestThat,
} from "../../../model/storage/backup_verdict.ts";

/**
 * The latest backup, except in a vault, where the latest may be an attacker's.
 * @param needsAllDisks otherwise the VM keeps the disks that a partial backup lacks, or the user chooses them
 */
export function defaultBackup(backups: readonly Backup[], needsAllDisks: boolean): Backup | undefined {
  const latest = backups.at(-1);
  return latest?.pulled && latestThat(backups, needsAllDisks ? isGood : isTrusted, isTrusted) || latest;
}

/**
 * Whether a backup in this state is only used if the user names it. It lacks disks or may be wrong, and an
 * earlier one lacks newer data, so neither is safe to pick for them.
 */
export function needsNaming(state: BackupState): boolean {
  return state === "partial" || state === "suspect";
}

/**
 * @param why what is wrong with the backup
 * @param good the name of the latest one without a fault
 * @param flag by which the command takes the name, unless that is an argument
 */
export function unnamedError(
  vm: string,
  backup: string,
  why: string,
  good: string | undefined,
  flag?: string,
): VirtxError {
  const naming = flag ? `name it with ${flag}` : "name it";
  const way = good ? `${naming}, or the latest good one, ${good}` : `there is no good one, so ${naming}`;
  return new VirtxError("conflict", `Backup ${backup} of VM "${vm}" is ${why}; ${way}`);
}

/**
 * Checks a backup that the user has not named.
 * @param backups all of its VM
 * @param hasChosenDisks whether the user has listed the disks, so that others are not missed
 * @throws VirtxError conflict
 */
export function requireSafeDefault(
  backup: Backup,
  backups: readonly Backup[],
  vm: string,
  hasChosenDisks: boolean = false,
): void {
  const { state, reason, omitted } = judgeBackup(backup);
  if (!needsNaming(state) || state === "partial" && hasChosenDisks) return;
  const why = `${state}: ${reason || `it lacks ${omitted.join(" and ")}`}`;
  throw unnamedError(vm, backup.name, why, latestThat(backups, isGood)?.name);
}
