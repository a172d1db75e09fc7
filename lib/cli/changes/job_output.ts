// SPDX-License-Identifier: GPL-2.0-or-later
import type { ScheduledJob } from "../../model/storage/job.ts";
import { keepText } from "../../model/storage/retention.ts";
import { selectorText } from "./stored_selector.ts";
import { counted, instant, instantOrNull } from "../output/human.ts";
import type { Printer, View } from "../output/printer.ts";

type ListedJob = ScheduledJob & { readonly vms: number; readonly next: number };

/** Backup jobs or snapshot jobs. @param more the columns of their kind */
export function jobView<Job extends ListedJob>(more: View<Job>["columns"] = []): View<Job> {
  return {
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "SELECTOR", text: coverageText, spare: 2 },
      { heading: "VMS", text: ({ vms }) => String(vms), right: true },
      { heading: "SCHEDULE", text: ({ schedule, timezone }) => `${schedule} ${timezone}` },
      { heading: "NEXT", text: ({ next }) => next ? instant(next) : "disabled" },
      { heading: "KEEP", text: keepText, spare: 1 },
      ...more,
    ],
    record: (job: ListedJob) => ({
      ...job,
      next: instantOrNull(job.next),
      since: instantOrNull(job.since),
      requested: instantOrNull(job.requested),
    }),
  };
}

/** Reports a job that was set, as the server lists it. */
export function reportJob(printer: Printer, name: string, jobs: readonly ListedJob[]): void {
  const { vms = 0, next = 0 } = jobs.find((job) => job.name === name) ?? {};
  const said = next ? `covers ${counted(vms, "VM")}, next run ${instant(next)}` : "disabled";
  printer.done({ name, vms, next: instantOrNull(next) }, `${name}: ${said}`);
}

function coverageText({ selector, only = [], exclude }: ScheduledJob): string {
  const filters = selectorText(selector);
  const chosen = only.length === 0
    ? filters
    : `${only.length} by name${filters === "all" ? "" : `, ${filters}`}`;
  return chosen + (exclude.length > 0 ? ` except ${exclude.length}` : "");
}
