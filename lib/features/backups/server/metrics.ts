// SPDX-License-Identifier: GPL-2.0-or-later
import { type Labelled, labelsText, type Metrics } from "../../../diagnostics/metrics.ts";
import type { HostMonitor } from "../../../host/monitor.ts";
import { vmLabels } from "../../../host/vm_metrics.ts";
import { jobOf, type PlanStatus } from "./plans.ts";
import type { BackupService } from "./service.ts";

/** Adds the state of this host's scheduled backups to /metrics. */
export function addBackupMetrics(metrics: Metrics, monitor: HostMonitor, service: BackupService): void {
  const plans = function* (): Generator<Labelled<PlanStatus>> {
    for (const plan of service.backupPlans) {
      const vm = monitor.domain(plan.vm);
      if (vm) yield [labelsText({ ...vmLabels(vm), backup_job: jobOf(plan)?.name ?? "" }), plan];
    }
  };
  metrics.table("virtxd_backup", plans, [
    [
      "last_good_timestamp_seconds",
      "Time of a scheduled VM's latest undamaged backup; 0 if none",
      ({ good }) => good && good / 1000,
    ],
    [
      "due_timestamp_seconds",
      "When its next backup is due; in the past until that succeeds",
      ({ due }) => due && due / 1000,
    ],
    [
      "offsite_timestamp_seconds",
      "Time of the latest backup that its job has uploaded; 0 if none",
      ({ uploaded }) => uploaded && uploaded / 1000,
    ],
    ["offsite_behind", "Whether its job's latest backup still has to be uploaded", ({ behind }) => behind],
  ]);
}
