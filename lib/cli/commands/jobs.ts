// SPDX-License-Identifier: GPL-2.0-or-later
/** The flags that backup jobs and snapshot jobs share; ../changes/job_input.ts reads them. */
import type { Argument, Flag } from "../core/command.ts";

export const JOB: Argument = { name: "name", summary: "The name of the job", kind: "word" };

/** Which VMs, and when. */
export const COVERAGE_FLAGS: readonly Flag[] = [
  { name: "vm", value: "<vm>", kind: "vm", repeat: true, summary: "Only these VMs" },
  { name: "all", summary: "All VMs" },
  {
    name: "selector",
    short: "l",
    value: "<filters>",
    repeat: true,
    summary: "The VMs that match, such as env=prod",
  },
  { name: "exclude", value: "<vm>", kind: "vm", repeat: true, summary: "Leave these VMs out; or none" },
  { name: "schedule", value: "<when>", summary: '02:30, "mon-fri 21:00", or five cron fields' },
];

export const ENABLE_FLAGS: readonly Flag[] = [
  { name: "disable", summary: "Suspend the job" },
  { name: "enable", summary: "Resume it" },
];

export function retentionFlags(product: "backup" | "snapshot"): readonly Flag[] {
  const units = { last: "runs", daily: "days", weekly: "weeks", monthly: "months", yearly: "years" };
  return [
    ...Object.entries(units).map(([period, unit]) => ({
      name: `keep-${period}`,
      value: "<n>",
      summary: `Keep one ${product} for each of the last n ${unit}`,
    })),
    { name: "timezone", value: "<zone>", summary: "Such as Europe/Berlin (default: UTC)" },
  ];
}
