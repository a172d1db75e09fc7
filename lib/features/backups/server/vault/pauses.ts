// SPDX-License-Identifier: GPL-2.0-or-later
/** At the source: for how long a vault should expect no backup of a VM. */
import type { Inventory } from "../../../../cluster/inventory/inventory.ts";
import { Runstate } from "../../../../model/enums.ts";
import { backupRuleOf } from "../../../../model/storage/backup.ts";
import { inAnyState, vmsOfJob } from "../../../../scheduler/jobs/coverage.ts";
import { dueTime } from "../../../../scheduler/jobs/timing.ts";
import type { StoredJob } from "../../schema/jobs.ts";

/** The seconds until a VM's next scheduled backup. Undefined if it has no schedule, or one is due. */
export type PauseOf = (vm: string, lastBackup: number) => number | undefined;

/** Schedules make no backup of a VM that is off and unchanged, so its pause starts anew at each run. */
export function pausesAt(now: number, inventory: Inventory, jobs: Iterable<StoredJob | undefined>): PauseOf {
  const covering = [...jobs].flatMap((job) =>
    job ? { job, vms: new Set(vmsOfJob(inventory, inAnyState(job)).map(({ uuid }) => uuid)) } : []
  );
  return (vm, lastBackup) => {
    const entry = inventory.vm(vm);
    if (entry === undefined) return undefined;
    const after = entry.runstate === Runstate.poweroff ? now : Math.min(now, lastBackup);
    const due = Math.min(
      after + (backupRuleOf(entry.custom)?.everyMs ?? Infinity),
      ...covering.filter(({ vms }) => vms.has(vm)).map(({ job }) => dueTime(job, after, now)),
    );
    return due > now && due < Infinity ? Math.ceil((due - now) / 1_000) : undefined;
  };
}
