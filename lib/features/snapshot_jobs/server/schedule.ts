// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../diagnostics/defect.ts";
import type { Fault, Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { errorDetail } from "../../../model/error.ts";
import { nextRun } from "../../../model/storage/calendar.ts";
import { msg, safe } from "../../../model/message.ts";
import { Deferrals } from "../../../scheduler/jobs/deferrals.ts";
import { makingRoom, RETRY_MS } from "../../../scheduler/jobs/retries.ts";
import { dueTime, isLate, timeText } from "../../../scheduler/jobs/timing.ts";
import { runWhenFree, type ScheduleQueue, Workers } from "../../../scheduler/jobs/workers.ts";
import type { Clock } from "../../../std/clock.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import type { SnapshotUseCases } from "../../../vm/interfaces/disk_use_cases.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type { StoredJob } from "../schema/job.ts";
import { expired, isAtLimit, snapshotsOf } from "./retention.ts";

/** VMs at a time on one host. Merges load the storage. */
const PARALLEL = 2;
/** A snapshot that takes longer waits for its guest to freeze, and leaves its slot to the next VM. */
const SLOW_MS = 20_000;
/** Leaves room for the time in a snapshot's name. */
const NAME_PREFIX_MAX = 47;
const SNAPSHOT = { kind: "snapshot", origin: "schedule" } as const;

export interface SnapshotScheduleOptions {
  readonly snapshots: Pick<SnapshotUseCases, "take" | "delete">;
  /** The present definition of a VM of this host. */
  readonly definitionOf: (vm: string) => Promise<string>;
  readonly queue: ScheduleQueue;
  readonly closing?: AbortSignal;
  /** Carries work out as an operation that people can see. */
  readonly track: (
    op: "SnapshotCreate" | "SnapshotDelete",
    vm: string,
    work: (control: OperationControl) => Promise<void>,
  ) => Promise<unknown>;
  /** Default: {@link SLOW_MS}. */
  readonly slowMs?: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health: Health;
}

/** A job, and a VM of this host that it covers. */
export interface SnapshotPlan {
  readonly vm: string;
  readonly job: StoredJob;
}

/** Times are UTC milliseconds. */
interface PlanState {
  readonly key: string;
  readonly vm: string;
  job: StoredJob;
  /** The last pass without this plan. A new VM has not missed the runs before that. */
  readonly addedAt: number;
  /** When it last ran here. A user may have deleted that snapshot. */
  ran: number;
  /** It stays in the past until a snapshot is taken. */
  due?: number;
  /** Set from a snapshot until retention has been applied after it. */
  mustPrune?: boolean;
  stage?: "queued" | "running" | undefined;
}

/**
 * Takes and prunes the snapshots of this host's VMs. Each snapshot records its job in the VM's definition,
 * which tells what is due, so the schedule follows a VM to any host.
 */
export class SnapshotSchedule {
  readonly #o: SnapshotScheduleOptions;
  readonly #deferrals: Deferrals;
  readonly #workers = new Workers();
  #plans = new Map<string, PlanState>();
  #lastPass = 0;

  constructor(options: SnapshotScheduleOptions) {
    this.#o = options;
    this.#deferrals = new Deferrals(options);
  }

  /** Runs what is due. Calls may overlap. @param plans all of this host */
  async runDue(plans: readonly SnapshotPlan[]): Promise<void> {
    const earlier = this.#plans;
    this.#plans = new Map(plans.map(({ vm, job }) => {
      const key = `snapshot ${vm} ${job.id}`;
      const known = this.#plans.get(key) ?? { key, vm, job, addedAt: this.#lastPass, ran: 0 };
      return [key, Object.assign(known, { job })];
    }));
    this.#lastPass = this.#o.clock();
    for (const key of earlier.keys()) if (!this.#plans.has(key)) this.#deferrals.forget(key);
    const idle = [...this.#plans.values()].filter(({ key, job, stage }) =>
      stage === undefined && !this.#deferrals.isDeferred(key, job)
    );
    await Promise.all(idle.map(async (plan) => {
      plan.stage = "queued";
      await this.#deferrals
        .unlessDeferred(plan.key, plan.job, () => this.#attempt(plan), (error) => this.#failure(plan, error))
        .finally(() => plan.stage = undefined);
    }));
  }

  /** The runs that are overdue although they may not have failed, by plan. */
  late(): ReadonlyMap<string, Fault> {
    const now = this.#o.clock();
    const faults = new Map<string, Fault>();
    for (const { key, vm, job, due, stage } of this.#plans.values()) {
      if (due === undefined || !isLate(now - due, () => now >= nextRun(job, due))) continue;
      const why = stage === "running"
        ? "it is still running"
        : this.#o.queue.blockerOf(vm, SNAPSHOT)?.activity ?? this.#deferrals.collisionOf(key);
      const reason = msg`the snapshot of job "${job.name}" was due at ${safe(timeText(due))}${
        why ? msg`; ${why}` : ""
      }`;
      faults.set(key, {
        code: "snapshot_late",
        subject: `vm:${vm}`,
        objects: [`snapshot-jobs/${job.name}`],
        reason,
      });
    }
    return faults;
  }

  /** Returns when to check again, or undefined if the VM is busy and the run or its retention still due. */
  async #attempt(plan: PlanState): Promise<number | undefined> {
    const { clock, queue, closing } = this.#o;
    const due = await this.#refreshDue(plan);
    if (due > clock() && !plan.mustPrune) return Math.min(due, clock() + RETRY_MS);
    return await runWhenFree({
      vm: plan.vm,
      queue,
      kind: "snapshot-job",
      // The place lasts for the deletions, or the chain would grow while backups follow each other.
      firstStep: { kind: SNAPSHOT.kind, keep: true },
      takeWorker: () => this.#takeWorker(due),
      isWanted: () => this.#plans.get(plan.key) === plan && !closing?.aborted,
    }, (worker) => this.#run(plan, due, worker));
  }

  #takeWorker(due: number): Promise<Disposable> {
    return this.#workers.take("snapshots", PARALLEL, due);
  }

  async #run(plan: PlanState, due: number, worker: Disposable): Promise<number | undefined> {
    const { clock, definitionOf, slowMs = SLOW_MS } = this.#o;
    using held = new DisposableStack();
    plan.stage = "running";
    if (due <= clock()) {
      if (isAtLimit(await definitionOf(plan.vm)) && !(await this.#prune(plan, clock())).isDone) {
        return undefined;
      }
      const snapshot = makingRoom(() => this.#take(plan), async () => (await this.#prune(plan)).count > 0);
      const isSlow = !await settlesWithin(slowMs, snapshot);
      if (isSlow) worker[Symbol.dispose]();
      await snapshot;
      if (isSlow) held.use(await this.#takeWorker(due));
    }
    if (!(await this.#prune(plan)).isDone) return undefined;
    plan.mustPrune = false;
    return Math.min(await this.#refreshDue(plan), clock() + RETRY_MS);
  }

  async #refreshDue(plan: PlanState): Promise<number> {
    const own = snapshotsOf(plan.job, await this.#o.definitionOf(plan.vm));
    const now = this.#o.clock();
    // A snapshot from the future, by a wrong clock, must not suspend the schedule.
    const horizon = now + RETRY_MS;
    const last = Math.max(0, ...[plan.ran, own.at(-1)?.taken ?? 0].filter((time) => time < horizon));
    return plan.due = dueTime(plan.job, last || Math.min(plan.addedAt, now), horizon);
  }

  async #take(plan: PlanState): Promise<void> {
    const { snapshots, track, clock } = this.#o;
    const { vm, job: { id, name } } = plan;
    const now = clock();
    const time = new Date(now).toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-");
    const options = {
      name: `${name.slice(0, NAME_PREFIX_MAX)}-${time}`,
      description: `Taken by job ${name}`,
      memory: false,
      exclude: [],
      job: { id, name },
    };
    await track("SnapshotCreate", vm, (control) => snapshots.take(vm, options, control));
    plan.ran = now;
    plan.mustPrune = true;
    await this.#refreshDue(plan);
  }

  /**
   * It stops when other work has the VM, rather than wait with its worker.
   * @param upcoming see {@link expired}
   */
  async #prune(
    { vm, job }: PlanState,
    upcoming?: number,
  ): Promise<{ readonly count: number; readonly isDone: boolean }> {
    const { snapshots, definitionOf, queue, track } = this.#o;
    let count = 0;
    for (const { name, id } of expired(job, await definitionOf(vm), upcoming)) {
      if (queue.blockerOf(vm, { kind: "merge", origin: "schedule", snapshot: id })) {
        return { count, isDone: false };
      }
      await track("SnapshotDelete", vm, (control) => snapshots.delete(vm, name, control, id));
      count++;
    }
    return { count, isDone: true };
  }

  #failure({ vm, job }: PlanState, error: unknown): Fault {
    logFailure(this.#o.log, "warn", "a snapshot job has failed", error, { vm, job: job.name });
    const reason = msg`snapshot job "${job.name}" has failed: ${errorDetail(error)}`;
    return { code: "snapshot_failed", subject: `vm:${vm}`, objects: [`snapshot-jobs/${job.name}`], reason };
  }
}
