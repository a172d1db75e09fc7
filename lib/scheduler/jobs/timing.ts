// SPDX-License-Identifier: GPL-2.0-or-later
/** When a job is due for a VM, and when it is late. Times are UTC milliseconds. */
import { type Calendar, nextRun } from "../../model/storage/calendar.ts";
import type { ScheduledJob } from "../../model/storage/job.ts";

/** A run is late once the next one is due too, but within these bounds. The upper one is the alert's. */
const LATE_MIN_MS = 900_000;
const LATE_MAX_MS = 6 * 3_600_000;
/** The upper bound for uploads, checks and folds, which follow backups and often come in bursts. */
export const UPKEEP_LATE_MS = 86_400_000;

/** When work recurs: by a calendar, or at an interval. An interval of 0 stands for "only on request". */
export type Recurrence = Calendar | { readonly everyMs: number };

/** The first run after an instant, if there is one. */
export function nextRunOf(rule: Recurrence, after: number): number | undefined {
  if (!("everyMs" in rule)) return nextRun(rule, after);
  return rule.everyMs > 0 ? after + rule.everyMs : undefined;
}

/**
 * It stays in the past until the job has run.
 * @param after the job's last run for the VM, or else when the VM came under it
 * @param horizon a later start of the schedule is from a wrong clock, and must not suspend it
 */
export function dueTime(job: ScheduledJob, after: number, horizon: number): number {
  const next = nextRun(job, Math.max(after, job.since < horizon ? job.since : 0));
  return job.requested > after ? Math.min(next, job.requested) : next;
}

/** @param isOvertaken whether the next run is due too, and this one has not begun */
export function isLate(overdueMs: number, isOvertaken: () => boolean, maxMs: number = LATE_MAX_MS): boolean {
  return overdueMs >= maxMs || overdueMs >= LATE_MIN_MS && isOvertaken();
}

/** For problems: "2026-01-02 02:30 UTC". */
export function timeText(time: number): string {
  return `${new Date(time).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}
