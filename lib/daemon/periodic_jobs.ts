// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../diagnostics/defect.ts";
import { Job, type Schedule } from "../std/regularly.ts";
import type { StartContext } from "./start_context.ts";

export type Pace = Pick<Schedule, "keepsPace">;

/** Returns a function that starts a job, which runs until `held` is disposed and logs its failures. */
export function periodicJobs(
  held: AsyncDisposableStack,
  { timeScale, log }: Pick<StartContext, "timeScale" | "log">,
): (periodMs: number, what: string, task: () => unknown, pace?: Pace) => Job {
  return (periodMs, what, task, pace) => {
    const onFailure = (error: unknown): void => logPeriodicFailure(log, `cannot ${what}`, error);
    return held.use(new Job(task, { ...pace, everyMs: timeScale.period(periodMs), onFailure }));
  };
}
