// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import type { Fault } from "../../../diagnostics/health.ts";
import { coversNoVm, inAnyState, vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { GapReports } from "../../../scheduler/jobs/gap_reports.ts";
import { listed } from "../../../std/listed.ts";
import type { StoredJob } from "../schema/job.ts";
import { SnapshotSchedule, type SnapshotScheduleOptions } from "./schedule.ts";

interface JobRunnerOptions extends SnapshotScheduleOptions {
  readonly inventory: Inventory;
  readonly hostUuid: string;
  /** False for a host of the prototype. */
  readonly runsJobs: (host: string) => boolean;
  /** Whether the inventory may lack the VMs of other hosts. */
  readonly isUnsure: () => boolean;
  readonly isAtRemote?: (vm: string) => boolean;
}

/** Runs the snapshot jobs for this host's VMs, and reports the snapshots that do not happen. */
export class JobRunner {
  readonly #o: JobRunnerOptions;
  readonly #schedule: SnapshotSchedule;
  readonly #reports: GapReports;

  constructor(options: JobRunnerOptions) {
    this.#o = options;
    this.#schedule = new SnapshotSchedule(options);
    this.#reports = new GapReports(options.health);
  }

  /** Calls may overlap. Gaps are reported first, since a snapshot may be what hangs. */
  async pass(jobs: readonly StoredJob[]): Promise<void> {
    const { inventory, hostUuid, isUnsure } = this.#o;
    if (!isUnsure()) this.#reports.replace("snapshot_job_incomplete", this.#incomplete(jobs));
    this.#reports.replace("snapshot_late", this.#schedule.late());
    const plans = jobs.flatMap((job) =>
      vmsOfJob(inventory, job, hostUuid).map(({ uuid }) => ({ vm: uuid, job }))
    );
    await this.#schedule.runDue(plans);
  }

  #deletedVms({ only }: StoredJob): string | undefined {
    const { inventory, isAtRemote } = this.#o;
    const deleted = only.filter((vm) => inventory.vm(vm) === undefined && !isAtRemote?.(vm));
    if (deleted.length === 0) return undefined;
    const which = `${deleted.length} deleted VM${deleted.length > 1 ? "s" : ""} (${listed(deleted, 3)})`;
    return `names ${which}, and does not cover a replacement`;
  }

  /** The jobs that cover no VM, name deleted ones, or have VMs on hosts that ignore them. */
  #incomplete(jobs: readonly StoredJob[]): ReadonlyMap<string, Fault> {
    const { inventory, hostUuid, runsJobs } = this.#o;
    const prototypes = [...inventory.hosts()].filter(({ uuid }) => !runsJobs(uuid));
    const faults = new Map<string, Fault>();
    for (const job of jobs.filter(({ enabled }) => enabled)) {
      const skipped = prototypes.filter(({ uuid }) => vmsOfJob(inventory, job, uuid).length > 0);
      const gap = skipped.length > 0
        ? `skips the VMs on ${
          listed(skipped.map(({ def }) => def.name))
        }, since openSUSE/virtx has no snapshot jobs`
        : coversNoVm(inventory, inAnyState(job), hostUuid)
        ? "covers no VM"
        : this.#deletedVms(job);
      if (!gap) continue;
      faults.set(job.name, {
        code: "snapshot_job_incomplete",
        // Jobs are often set up before their VMs.
        ...skipped.length === 0 && { severity: "info" },
        subject: `object:snapshot-jobs/${job.name}`,
        reason: `snapshot job "${job.name}" ${gap}`,
      });
    }
    return faults;
  }
}
