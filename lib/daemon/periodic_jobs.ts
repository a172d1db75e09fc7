// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../diagnostics/defect.ts";
import { type Job, regularly } from "../std/regularly.ts";
import type { StartContext } from "./start_context.ts";

/** Returns a function that starts a job, which runs until `held` is disposed and logs its failures. */
export function periodicJobs(
  held: AsyncDisposableStack,
  { timeScale, log }: Pick<StartContext, "timeScale" | "log">,
): (periodMs: number, what: string, task: () => unknown) => Job {
  return (periodMs, what, task) => {
    const onFailure = (error: unknown): void => logPeriodicFailure(log, `cannot ${what}`, error);
    return held.use(regularly(timeScale.period(periodMs), task, onFailure));
  };
}
