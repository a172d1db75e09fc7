// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory, VmEntry } from "../../../cluster/inventory/inventory.ts";
import { mention, type MessageLike, msg, safe } from "../../../model/message.ts";
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import type { Fault, Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { Runstate } from "../../../model/enums.ts";
import { backupRuleOf } from "../../../model/storage/backup.ts";
import { nextRun } from "../../../model/storage/calendar.ts";
import { coversNoVm, inAnyState, vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { GapReports } from "../../../scheduler/jobs/gap_reports.ts";
import { isLate, timeText, UPKEEP_LATE_MS } from "../../../scheduler/jobs/timing.ts";
import type { Clock } from "../../../std/clock.ts";
import type { BackupStore } from "../../../storage/backups/backup_store.ts";
import type { StoredJob } from "../schema/jobs.ts";
import { jobOf, keyOf, type PlanStatus } from "./plans.ts";
import type { VmAssociations } from "../../../vm/associations/associations.ts";
import { associationsText } from "../../../model/association.ts";

/** How often the backups of a VM that has left its job are read again. Somebody may have deleted them. */
const REREAD_MS = 900_000;

const STAGES = {
  slot: "other hosts have all of the job's slots (--max-hosts)",
  queue: "it waits for other backups",
  vm: "it waits for other work on the VM",
  running: "it is still running",
} as const;

export interface BackupGapsOptions {
  readonly inventory: Inventory;
  readonly monitor: { readonly uuid: string };
  readonly store: Pick<BackupStore, "list" | "probe" | "vms">;
  readonly associations?: Pick<VmAssociations, "lacking">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

/** What is remembered of a plan between looks. Times are UTC milliseconds. */
interface Watched {
  /** When this process first saw it. */
  seen: number;
  /** The due time that was reported as missed. */
  missed?: number | undefined;
  /** Since when its upload has been behind, and the latest upload at that time. */
  behind?: { readonly since: number; readonly uploaded: number | undefined } | undefined;
}

/** When each job has last backed up a VM into one pool, and when that was read. */
interface History {
  readonly read: number;
  readonly jobs: ReadonlyMap<string | undefined, number>;
}

/**
 * Reports the backups that do not happen although nothing fails. Each host looks at its own VMs, from memory.
 * Only the backups of a VM without any plan are read, once.
 */
export class BackupGaps {
  readonly #o: BackupGapsOptions;
  readonly #reports: GapReports;
  #watched = new Map<string, Watched>();
  /** By VM and pool. */
  readonly #histories = new Map<string, History>();
  #isReading = false;

  constructor(options: BackupGapsOptions) {
    this.#o = options;
    this.#reports = new GapReports(options.health);
  }

  /** Reports this host's backups and uploads that are late. @param others folds and checks that are */
  reportLate(plans: Iterable<PlanStatus>, others: Iterable<readonly [string, Fault]> = []): void {
    const now = this.#o.clock();
    const watched = new Map<string, Watched>();
    const faults = new Map<string, Fault>();
    const runs = new Map<string, number>();
    const next = (plan: PlanStatus, after: number): number => {
      const { rule } = plan;
      if ("everyMs" in rule) return after + rule.everyMs;
      return runs.getOrInsertComputed(`${rule.name} ${after}`, () => nextRun(rule, after));
    };
    for (const plan of plans) {
      const key = keyOf(plan);
      const known = this.#watched.get(key) ?? { seen: now };
      const job = jobOf(plan);
      watched.set(key, known);
      known.seen = Math.min(known.seen, now);
      const report = (what: string, reason: MessageLike): void =>
        void faults.set(`${what} ${key}`, {
          code: "backup_late",
          subject: `vm:${plan.vm}`,
          ...job && { objects: [`backup-jobs/${job.name}`] },
          reason,
        });

      // It is unknown if a backup that hangs has kept the schedule from looking at this plan.
      const due = plan.due ?? next(plan, known.seen);
      // A VM that is off may need no new backup, which the schedule finds out anew after each restart.
      const isOff = this.#o.inventory.vm(plan.vm)?.runstate === Runstate.poweroff;
      const lateMs = now - (isOff ? Math.max(due, known.seen) : due);
      const isMissed = known.missed === due && lateMs > 0 ||
        isLate(lateMs, () => plan.stage !== "running" && now >= next(plan, due));
      known.missed = isMissed ? due : undefined;
      if (isMissed) {
        const whose = job ? msg`the backup of job "${job.name}"` : msg`its scheduled backup`;
        const why = plan.obstacle ?? (plan.stage && safe(STAGES[plan.stage]));
        report("backup", msg`${whose} was due at ${safe(timeText(due))}${why ? msg`; ${why}` : ""}`);
      }

      if (!plan.behind) known.behind = undefined;
      else if (!known.behind || known.behind.uploaded !== plan.uploaded) {
        known.behind = { since: now, uploaded: plan.uploaded };
      } else if (now - known.behind.since >= UPKEEP_LATE_MS) {
        const since = timeText(known.behind.since);
        report(
          "upload",
          msg`job "${job?.name}" has uploaded nothing to target "${job?.target}" since ${safe(since)}`,
        );
      }
    }
    for (const [key, fault] of others) faults.set(key, fault);
    this.#watched = watched;
    this.#reports.replace("backup_late", faults);
  }

  /**
   * Reports jobs without VMs, and this host's VMs that have dropped out of their job and missed a run.
   * @param isUnsure whether the inventory may lack the VMs of other hosts
   */
  async reportUncovered(all: Iterable<StoredJob>, isUnsure: boolean): Promise<void> {
    const { inventory, monitor, log } = this.#o;
    const stored = [...all];
    const jobs = stored.filter(({ enabled }) => enabled).map(inAnyState);
    const covered = new Set<string>();
    const empty = new Map<string, Fault>();
    for (const job of jobs) {
      const own = vmsOfJob(inventory, job, monitor.uuid);
      for (const { uuid } of own) covered.add(uuid);
      if (own.length > 0 || !coversNoVm(inventory, job, monitor.uuid)) continue;
      const reason = msg`backup job "${job.name}" covers no VM`;
      empty.set(job.name, { code: "backup_job_empty", subject: `object:backup-jobs/${job.name}`, reason });
    }
    if (!isUnsure) this.#reports.replace("backup_job_empty", empty);

    if (this.#isReading) return;
    const vms = [...inventory.vmsOf(monitor.uuid)]
      .filter(({ uuid, custom }) => !covered.has(uuid) && !backupRuleOf(custom));
    this.#isReading = true;
    await this.#read(vms, new Set(jobs.map(({ pool }) => pool)))
      .catch((error) => logPeriodicFailure(log, "cannot look for VMs that have left their backup job", error))
      .finally(() => this.#isReading = false);
    this.#reports.replace(
      "backup_uncovered",
      new Map([
        ...vms.flatMap((vm) => jobs.flatMap((job) => this.#dropped(vm, job))),
        ...this.#leftBehind(vms, stored),
      ]),
    );
  }

  /** The VMs whose jobs have stayed at a remote. Even a disabled job's exclusion accepts that. */
  #leftBehind(vms: readonly VmEntry[], jobs: readonly StoredJob[]): [string, Fault][] {
    const lacking = this.#o.associations?.lacking("backup-job");
    return vms.flatMap(({ uuid }): [string, Fault][] => {
      const had = lacking?.get(uuid);
      if (had === undefined || jobs.some(({ exclude }) => exclude.includes(uuid))) return [];
      const reason = msg`it had ${
        associationsText(had)
      } at the remote that it came from, and nothing backs it up here`;
      return [[uuid, { code: "backup_uncovered", subject: `vm:${uuid}`, reason }]];
    });
  }

  #dropped({ uuid }: VmEntry, job: StoredJob): [string, Fault][] {
    const last = this.#histories.get(`${uuid} ${job.pool}`)?.jobs.get(job.name);
    const now = this.#o.clock();
    if (last === undefined || job.exclude.includes(uuid)) return [];
    if (last <= now && now < Math.min(nextRun(job, last), job.requested > last ? job.requested : Infinity)) {
      return [];
    }
    const reason = msg`it no longer matches backup job "${job.name}", which last backed it up at ${
      safe(timeText(last))
    },
        and nothing else covers it`;
    const remedy = msg`Make the job select or exclude it with [virtx backup job set ${
      mention.value(job.name)
    }]`;
    return [[`${uuid} ${job.name}`, { code: "backup_uncovered", subject: `vm:${uuid}`, reason, remedy }]];
  }

  /** What is known of a pool stays as it is while that does not answer. */
  async #read(vms: readonly VmEntry[], pools: ReadonlySet<string>): Promise<void> {
    const { store, clock } = this.#o;
    const now = clock();
    const wanted = new Set(vms.flatMap(({ uuid }) => Array.from(pools, (pool) => `${uuid} ${pool}`)));
    for (const key of this.#histories.keys()) if (!wanted.has(key)) this.#histories.delete(key);
    for (const pool of pools) {
      const stale = vms.filter(({ uuid }) => {
        const known = this.#histories.get(`${uuid} ${pool}`);
        return !known || known.jobs.size > 0 && Math.abs(now - known.read) >= REREAD_MS;
      });
      if (stale.length === 0 || !(await store.probe()).answering.includes(pool)) continue;
      const present = await store.vms([pool]);
      for (const { uuid } of stale) {
        const backups = present.has(uuid) ? await store.list(uuid, [pool]) : [];
        const jobs = new Map(backups.map(({ manifest }) => [manifest.job, manifest.taken]));
        jobs.delete(undefined);
        this.#histories.set(`${uuid} ${pool}`, { read: now, jobs });
      }
    }
  }
}
