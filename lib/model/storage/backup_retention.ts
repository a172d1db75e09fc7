// SPDX-License-Identifier: GPL-2.0-or-later
/** Which backups retention keeps, given their verdicts. Pools, off-site targets and vaults share the rule. */
import type { Backup } from "./backup.ts";
import { type BackupState, isGood, isRestorable, type Judgeable, judgeBackup } from "./backup_verdict.ts";
import { type Keep, retained } from "./retention.ts";

/**
 * Partial and suspect backups expire too, but never take the place of a good one. Damaged ones take no place.
 * @param backups of one VM, the oldest first
 */
export function retainedBackups<B extends { readonly taken: number; readonly state: BackupState }>(
  backups: readonly B[],
  keep: Keep,
  timeZone?: string,
): Set<B> {
  const kept = retained(backups.filter(({ state }) => isRestorable(state)), keep, timeZone);
  const good = backups.filter(({ state }) => isGood(state));
  return good.length === backups.length ? kept : kept.union(retained(good, keep, timeZone));
}

type Retainable =
  & Omit<Judgeable, "disks">
  & Pick<Backup, "name" | "scheduled" | "disks" | "taken" | "job" | "protected">;

interface RetentionRule {
  readonly keep: Keep;
  readonly job?: string | undefined;
  readonly timezone?: string | undefined;
}

/**
 * The backups of a job, or of the VM's own schedule, that are neither retained nor needed by a backup that
 * stays. Each comes before those that it needs.
 * @param backups those of one VM in one pool, the oldest first
 */
export function expiredBackups<B extends Retainable>(
  backups: readonly B[],
  rule: RetentionRule,
  spared: readonly string[] = [],
): readonly B[] {
  const kept = keptBackups(backups, rule, spared);
  for (const { disks } of kept) {
    for (const parent of backups) if (disks.some((disk) => disk.parent === parent.name)) kept.add(parent);
  }
  return backups.filter((backup) => !kept.has(backup)).toReversed();
}

/** The same with those that others build on, which have to be folded. */
export function unretainedBackups<B extends Retainable>(
  backups: readonly B[],
  rule: RetentionRule,
  spared: readonly string[] = [],
): readonly B[] {
  const kept = keptBackups(backups, rule, spared);
  return backups.filter((backup) => !kept.has(backup)).toReversed();
}

function keptBackups<B extends Retainable>(
  backups: readonly B[],
  rule: RetentionRule,
  spared: readonly string[],
): Set<B> {
  const judged = backups.map((backup) => ({ backup, taken: backup.taken, state: judgeBackup(backup).state }));
  // Without a sound backup, the damaged ones are all there is.
  if (!judged.some(({ state }) => isRestorable(state))) return new Set(backups);
  // A protected backup stays beside those that the rule keeps, and takes the place of none.
  const isOwn = (one: B): boolean => one.scheduled && one.job === rule.job && !one.protected;
  const own = retainedBackups(judged.filter(({ backup }) => isOwn(backup)), rule.keep, rule.timezone);
  return new Set([
    ...own.values().map(({ backup }) => backup),
    ...backups.filter((one) => !isOwn(one) || spared.includes(one.name)),
  ]);
}
