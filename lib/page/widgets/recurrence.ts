// SPDX-License-Identifier: GPL-2.0-or-later
export const WEEKDAYS: readonly string[] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/** Intervals that divide an hour or a day, so that cron repeats them evenly. */
export const INTERVALS: readonly (readonly [cron: string, title: string])[] = [
  ...[5, 15, 30].map((minutes) => [`*/${minutes} * * * *`, `${minutes} minutes`] as const),
  ["0 * * * *", "hour"],
  ...[2, 4, 6, 12].map((hours) => [`0 */${hours} * * *`, `${hours} hours`] as const),
];

/** A schedule as its controls show it. `repeat` decides which of the other fields count. */
export interface Recurrence {
  /** daily, weekly, monthly, custom, or one of the intervals. */
  readonly repeat: string;
  readonly time: string;
  readonly weekdays: readonly string[];
  readonly dayOfMonth: string;
  readonly expression: string;
}

/** What the controls cannot express stays a custom expression. */
export function recurrenceOf(expression: string): Recurrence {
  const custom = { repeat: "custom", time: "02:30", weekdays: ["sun"], dayOfMonth: "1", expression };
  if (expression === "") return { ...custom, repeat: "daily", time: "" };
  if (INTERVALS.some(([cron]) => cron === expression)) return { ...custom, repeat: expression };
  const monthly = /^(\d\d?) (\d\d?) ([1-9]\d?) \* \*$/.exec(expression);
  if (monthly) {
    const [, minute = "", hour = "", dayOfMonth = ""] = monthly;
    const time = `${hour.padStart(2, "0")}:${minute.padStart(2, "0")}`;
    return { ...custom, repeat: "monthly", dayOfMonth, time };
  }
  const [, days, clock] = /^(?:([a-z,-]+) )?(\d\d?:\d\d)$/.exec(expression) ?? [];
  if (clock === undefined) return custom;
  const time = clock.padStart(5, "0");
  if (days === undefined) return { ...custom, repeat: "daily", time };
  const ranges = days.split(",").map(weekdaysIn);
  if (ranges.some((range) => range.length === 0)) return custom;
  return { ...custom, repeat: "weekly", time, weekdays: ranges.flat() };
}

function weekdaysIn(range: string): readonly string[] {
  const [first = -1, last = first] = range.split("-").map((day) => WEEKDAYS.indexOf(day));
  return first < 0 ? [] : WEEKDAYS.slice(first, last + 1);
}

/** As the API takes it. Empty while something is missing. */
export function recurrenceText({ repeat, time, weekdays, dayOfMonth, expression }: Recurrence): string {
  const [hour, minute] = time.split(":").map(Number);
  const days = WEEKDAYS.filter((day) => weekdays.includes(day)).join();
  switch (repeat) {
    case "daily":
      return time;
    case "weekly":
      return days && time && `${days} ${time}`;
    case "monthly":
      return time && `${minute} ${hour} ${dayOfMonth} * *`;
    case "custom":
      return expression;
    default:
      return repeat;
  }
}
