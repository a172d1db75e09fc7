// SPDX-License-Identifier: GPL-2.0-or-later
export const CALENDAR_PERIODS = ["daily", "weekly", "monthly", "yearly"] as const;
export const KEEP_PERIODS = ["last", ...CALENDAR_PERIODS] as const;
type Period = typeof KEEP_PERIODS[number];
type CalendarPeriod = typeof CALENDAR_PERIODS[number];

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
  return new Set(KEEP_PERIODS.flatMap((period) => {
    const count = keep[period];
    if (!count) return [];
    if (period === "last") return backups.slice(-count);
    const latest = new Map(backups.map((backup) => [periodOf(period, backup.taken, timeZone), backup]));
    return [...latest.values()].slice(-count);
  }));
}

/** The number of the day, week, month or year of an instant. Later ones have higher numbers. */
export function periodOf(period: CalendarPeriod, time: number, timeZone: string): number {
  const { year, month, day, dayOfWeek } = Temporal.Instant.fromEpochMilliseconds(time)
    .toZonedDateTimeISO(timeZone);
  const daily = Date.UTC(year, month - 1, day) / DAY_MS;
  return { daily, weekly: daily - dayOfWeek, monthly: 12 * year + month, yearly: year }[period];
}

/** The shortest period for which a policy keeps one backup. Within it, each backup displaces the last. */
export function finestPeriod(keep: Keep): CalendarPeriod | undefined {
  return CALENDAR_PERIODS.find((period) => keep[period]);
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
