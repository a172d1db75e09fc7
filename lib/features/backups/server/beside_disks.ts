// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmEntry } from "../../../cluster/inventory/inventory.ts";
import type { Health } from "../../../diagnostics/health.ts";
import { msg } from "../../../model/message.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { backupRuleOf } from "../../../model/storage/backup.ts";
import { listed } from "../../../std/listed.ts";
import type { Pools } from "../../../storage/pools.ts";
import type { StoredJob } from "../schema/jobs.ts";

const CAUSE = "backups beside the disks";

/** Keeps one warning for all jobs and schedules that write to /vms although there is a pool for backups. */
export async function reportBackupsBesideDisks(
  jobs: Iterable<Pick<StoredJob, "name" | "pool" | "enabled">>,
  vms: Iterable<Pick<VmEntry, "name" | "custom">>,
  pools: Pick<Pools, "forBackups">,
  health: Health,
): Promise<void> {
  const ofJobs = Iterator.from(jobs).filter(({ enabled, pool }) => enabled && pool === SHARED_ROOT)
    .map(({ name }) => `job "${name}"`);
  const ofVms = Iterator.from(vms).filter(({ custom }) => backupRuleOf(custom)?.pool === SHARED_ROOT)
    .map(({ name }) => `VM "${name}"`);
  // Sorted, so that all hosts give the same reason.
  const writers = [...ofJobs.toArray().sort(), ...ofVms.toArray().sort()];
  if (writers.length === 0 || (await pools.forBackups()).length === 0) return void health.clear(CAUSE);
  health.report(CAUSE, {
    code: "backup_beside_disks",
    subject: "cluster",
    reason: msg`the backups of ${
      listed(writers)
    } go to /vms, and would be lost with the disks that are there`,
  });
}
