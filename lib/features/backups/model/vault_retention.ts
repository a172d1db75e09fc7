// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a vault prunes. It counts by its own clock, so that no flood of backups fills more than one day. The
 * source's dates can only make it keep more.
 */
import { retainedBackups } from "../../../model/storage/backup_retention.ts";
import { type BackupState, isGood, isRestorable, isTrusted } from "../../../model/storage/backup_verdict.ts";
import { CALENDAR_PERIODS, finestPeriod, periodOf, retained } from "../../../model/storage/retention.ts";
import { copiesIn, lastGoodCopies, openAnomaly, type VaultBackup, type VaultRule } from "./vault_guard.ts";

/** A backup with the time of its arrival as `taken`. */
interface Arrived<B> {
  readonly backup: B;
  readonly taken: number;
  readonly state: BackupState;
}

/** The backups of a VM that retention drops, the newest first. @param backups the oldest first */
export function droppedBackups<B extends VaultBackup>(backups: readonly B[], rule: VaultRule): readonly B[] {
  // Without a sound backup, the damaged ones are all there is.
  if (openAnomaly(backups) || !backups.some(({ verdict }) => isRestorable(verdict.state))) return [];
  const { keep, timezone } = rule;
  // A protected backup stays beside those that the rule keeps, and takes the place of none.
  const arrived = backups.filter(({ isProtected }) => !isProtected)
    .map((backup): Arrived<B> => ({ backup, taken: backup.counted, state: backup.verdict.state }));
  const trusted = arrived.filter(({ state }) => isTrusted(state));
  const kept = retainedBackups(arrived, keep, timezone);
  // A disk may only be in partial backups, which would otherwise displace each other.
  for (const { lineage } of trusted.every(({ state }) => isGood(state)) ? [] : lastGoodCopies(backups)) {
    const withDisk = trusted.filter(({ backup }) =>
      copiesIn(backup).some((copy) => copy.lineage === lineage)
    );
    for (const one of retained(withDisk, keep, timezone)) kept.add(one);
  }
  for (const one of stillPinned(trusted, rule)) kept.add(one);
  const good = trusted.filter(({ state }) => isGood(state));
  keepLateArrivals(good.length > 0 ? good : trusted, kept, rule);
  // The latest one tells where the next pull goes on.
  return arrived.filter((one) => !kept.has(one) && one.backup !== backups.at(-1))
    .map(({ backup }) => backup).reverse();
}

/** A pinned backup stays for as long as the one that would have displaced it. */
function stillPinned<B extends VaultBackup>(
  arrived: readonly Arrived<B>[],
  { keep, timezone }: VaultRule,
): readonly Arrived<B>[] {
  const period = finestPeriod(keep);
  const pinned = arrived.filter(({ backup }) => backup.isPinned);
  if (period === undefined || pinned.length === 0) return [];
  const periodOfArrival = ({ taken }: Arrived<B>): number => periodOf(period, taken, timezone);
  const recent = new Set([...new Set(arrived.map(periodOfArrival))].slice(-(keep[period] ?? 0)));
  return pinned.filter((one) => recent.has(periodOfArrival(one)));
}

/**
 * A source's history, and what it has made during an outage, arrives on one day. So each of the last periods
 * in which backups were made keeps its latest, unless it has a kept one already.
 */
function keepLateArrivals<B extends VaultBackup>(
  arrived: readonly Arrived<B>[],
  kept: Set<Arrived<B>>,
  { keep, timezone }: VaultRule,
): void {
  if (arrived.every((one) => kept.has(one))) return;
  for (const period of CALENDAR_PERIODS) {
    const count = keep[period];
    if (!count) continue;
    const byPeriod = Map.groupBy(arrived, ({ backup }) => periodOf(period, backup.taken, timezone));
    for (const [, made] of [...byPeriod].sort(([a], [b]) => a - b).slice(-count)) {
      const latest = made.at(-1);
      if (latest && !made.some((one) => kept.has(one))) kept.add(latest);
    }
  }
}
