// SPDX-License-Identifier: GPL-2.0-or-later
export const KEEP_PERIODS = ["last", "daily", "weekly", "monthly", "yearly"] as const;
type Period = typeof KEEP_PERIODS[number];

/** For how many periods of each kind the latest backup is kept. */
export type Keep = { readonly [P in Period]?: number | undefined };

const DAY_MS = 86_400_000;

/** The most backups that a policy selects. */
export function keepTotal(keep: Keep): number {
  return KEEP_PERIODS.reduce((sum, period) => sum + (keep[period] ?? 0), 0);
}

/**
 * The backups that a policy keeps, as `restic forget` counts: rules overlap, periods without a backup are
 * skipped, and an empty policy keeps all. So time alone never expires a backup.
 * @param backups the oldest first
 */
export function retained<B extends { readonly taken: number }>(
  backups: readonly B[],
  keep: Keep,
  timeZone = "UTC",
): Set<B> {
  if (keepTotal(keep) === 0) return new Set(backups);
  const periodOf = (period: Period, { taken }: B, index: number): number => {
    if (period === "last") return index;
    const { year, month, day, dayOfWeek } = Temporal.Instant.fromEpochMilliseconds(taken)
      .toZonedDateTimeISO(timeZone);
    const daily = Date.UTC(year, month - 1, day) / DAY_MS;
    return { daily, weekly: daily - dayOfWeek, monthly: 12 * year + month, yearly: year }[period];
  };
  return new Set(KEEP_PERIODS.flatMap((period) => {
    const count = keep[period];
    if (!count) return [];
    const latest = new Map(backups.map((backup, index) => [periodOf(period, backup, index), backup]));
    return [...latest.values()].slice(-count);
  }));
}

/** Such as "3 last, 7 daily". */
export function keepText({ keep }: { readonly keep: Keep }): string {
  return KEEP_PERIODS.flatMap((period) => keep[period] ? `${keep[period]} ${period}` : []).join(", ") ||
    "all";
}

export function isTimeZone(name: string): boolean {
  try {
    Temporal.Now.zonedDateTimeISO(name);
    return /^[a-z][\w/+-]*$/i.test(name);
  } catch {
    return false;
  }
}
