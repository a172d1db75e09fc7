// SPDX-License-Identifier: GPL-2.0-or-later
import { BACKUP_FIELDS } from "../../../model/storage/backup.ts";
import type { CustomField } from "../../../model/vm.ts";
import type { CheckRule } from "./plans.ts";

const DAY_MS = 86_400_000;

/** The drills that jobs ask for, by VM. The shortest interval counts. A VM's own setting, also none, wins. */
export function jobDrills<Job extends { readonly testdays?: number | undefined }>(
  jobs: Iterable<Job>,
  vmsOf: (job: Job) => Iterable<{ readonly uuid: string; readonly custom: readonly CustomField[] }>,
): ReadonlyMap<string, CheckRule> {
  const rules = new Map<string, CheckRule>();
  for (const job of jobs) {
    if (!job.testdays) continue;
    for (const { uuid, custom } of vmsOf(job)) {
      if (custom.some(({ name }) => name === BACKUP_FIELDS.test)) continue;
      rules.set(uuid, { everyMs: Math.min(job.testdays * DAY_MS, rules.get(uuid)?.everyMs ?? Infinity) });
    }
  }
  return rules;
}
