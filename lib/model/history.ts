// SPDX-License-Identifier: GPL-2.0-or-later
/** The ranges of history, which the API, the CLI and the web UI share. */

export const MINUTE_MS = 60_000;
export const DAY_MS = 86_400_000;

export const HISTORY_RANGES = ["hour", "day", "week", "month", "year"] as const;
export type HistoryRange = (typeof HISTORY_RANGES)[number];

/** How many points each range has, and how many minutes one of them averages. */
export const RANGE_SHAPES: Readonly<
  Record<HistoryRange, { readonly points: number; readonly minutes: number }>
> = {
  hour: { points: 60, minutes: 1 },
  day: { points: 288, minutes: 5 },
  week: { points: 336, minutes: 30 },
  month: { points: 372, minutes: 120 },
  year: { points: 366, minutes: 1_440 },
};
