// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault, Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { type Backup, BACKUP_DEADLINE_S, COMPARE_EVERY } from "../../../model/storage/backup.ts";
import { errorDetail } from "../../../model/error.ts";
import { type Keep, keepTotal } from "../../../model/storage/retention.ts";
import { isRestorable, latestThat } from "../../../model/storage/backup_verdict.ts";
import { expiredBackups, unretainedBackups } from "../../../model/storage/backup_retention.ts";
import { mention, type MessageLike, msg, safe, withFields } from "../../../model/message.ts";
import type { WorkSlots } from "../../../registry/work_slots.ts";
import { Deferrals } from "../../../scheduler/jobs/deferrals.ts";
import { makingRoom, RETRY_MS, setbackOf } from "../../../scheduler/jobs/retries.ts";
import { dueTime, isLate, UPKEEP_LATE_MS } from "../../../scheduler/jobs/timing.ts";
import { runWhenFree, type ScheduleQueue, Workers } from "../../../scheduler/jobs/workers.ts";
import { awaitedLater } from "../../../std/background.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import type { Clock } from "../../../std/clock.ts";
import type { BackupStore, StoredBackup } from "../../../storage/backups/backup_store.ts";
import type { Backups } from "./backups.ts";
import { JobSlots, type SlotShare } from "./job_slots.ts";
import type { Offsite } from "./offsite.ts";
import { type BackupPlan, jobOf, keyOf, type PlanStatus, type Track } from "./plans.ts";
import { failureOf, latenessOf } from "./schedule_faults.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { RunOutcome } from "../schema/job_runs.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

/** How long a fold waits before it looks again whether its backups are still being read. */
const FOLD_RETRY_MS = 60_000;
/** How often retention reads a whole chain, as long as it only drops backups of that same chain. */
const BASES_TRUSTED_MS = 7 * 86_400_000;
const JOB_RUN = { kind: "backup-job", origin: "schedule" } as const;

/** Dependencies of {@link BackupSchedule}. */
export interface BackupScheduleOptions {
  readonly backups: Pick<Backups, "take" | "delete" | "isUnchangedSince" | "scrub" | "folds">;
  readonly store: Pick<BackupStore, "list" | "describe">;
  readonly queue: ScheduleQueue;
  readonly slots: Pick<WorkSlots, "take">;
  readonly closing?: AbortSignal;
  /** How often the backups are read while none is due. Default: {@link RETRY_MS}. */
  readonly recheckMs?: number;
  readonly offsite: () => Promise<Offsite>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

export type { Track };

type PlanState = { -readonly [K in keyof PlanStatus]: PlanStatus[K] } & {
  readonly key: string;
  /** Its keys in {@link Deferrals} and Health. */
  readonly causes: Readonly<Record<Kind, string>>;
  /** Set from when its backup is found due until that attempt has ended. */
  isUnderWay?: boolean;
  /** The last pass without this plan. A new VM has not missed the runs before that. */
  addedAt: number;
  /** When it last ran here. That makes no backup of an unchanged VM. */
  ran: number;
  /** The backup to upload next. */
  pending?: string | undefined;
  /** The rule by which it was found due, as JSON. */
  dueBy?: string;
  /** Its latest backup. */
  latest?: { readonly name: string; readonly taken: number } | undefined;
  /** Undefined if folds may be due, as after a run or a restart. */
  folding?: "running" | "done" | undefined;
  /** When a fold that had to wait for a reader is tried again. */
  foldAt?: number;
  /** Since when a fold is known to be due. */
  foldDue?: number | undefined;
  /** Set while a fold waits for its worker, or runs. */
  isFoldUnderWay?: boolean;
};

type Kind = "backup" | "upload" | "fold";

/**
 * Backs up, prunes and uploads the VMs of this host, by jobs and by their own rules. The backups themselves
 * tell what is due, so the schedule follows a VM to any host.
 */
export class BackupSchedule {
  readonly #o: BackupScheduleOptions;
  readonly #deferrals: Deferrals;
  readonly #workers = new Workers();
  readonly #slots: JobSlots;
  #plans = new Map<string, PlanState>();
  #lastPass = 0;
  readonly #lanes = new KeyedMutex();
  /** One backup with its retention, or one fold, at a time for each VM. */

  constructor(options: BackupScheduleOptions) {
    this.#o = options;
    this.#deferrals = new Deferrals(options);
    this.#slots = new JobSlots(options.slots);
  }

  get status(): Iterable<PlanStatus> {
    return this.#plans.values();
  }

  /**
   * Makes, folds and uploads the backups that are due. Calls may overlap: each job has its own workers and
   * each target its own lane, so that a slow one delays no other.
   * @param plans all of this host
   */
  async runDue(plans: readonly BackupPlan[], track: Track): Promise<void> {
    const earlier = this.#plans;
    this.#plans = new Map();
    for (const plan of plans) {
      const key = keyOf(plan);
      const state = earlier.get(key) ?? newPlanState(plan, this.#lastPass);
      state.rule = plan.rule;
      this.#plans.set(state.key, state);
      earlier.delete(key);
    }
    this.#lastPass = this.#o.clock();
    for (const { key, causes } of earlier.values()) {
      for (const cause of Object.values(causes)) this.#deferrals.forget(cause);
      this.#o.health?.clear(`suspect ${key}`);
    }
    const uploads: PlanState[] = [];
    for (const plan of this.#plans.values()) {
      if (plan.pending === undefined) this.#deferrals.forget(plan.causes.upload);
      else uploads.push(plan);
    }
    const byJob = Map.groupBy(this.#plans.values(), (plan) => jobOf(plan)?.name ?? "");
    const byTarget = Map.groupBy(uploads, (plan) => jobOf(plan)?.target ?? "");
    await Promise.all([
      ...Array.from(byJob, ([job, plans]) => this.#runJob(job, plans, track)),
      ...Array.from(byTarget, ([target, plans]) => this.#uploadAll(target, plans, track)),
    ]);
  }

  /** The folds that are overdue although they have not failed, by a key that stays the same. */
  *lateFolds(): Generator<readonly [string, Fault]> {
    const now = this.#o.clock();
    for (const plan of this.#plans.values()) {
      const { vm, causes, foldDue, folding } = plan;
      if (foldDue === undefined || this.#deferrals.hasFailed(causes.fold)) continue;
      if (!isLate(now - foldDue, () => false, UPKEEP_LATE_MS)) continue;
      const why = folding === "running" ? "it is still running" : "it waits for other work on backups";
      yield [causes.fold, latenessOf({ kind: "fold", vm, job: jobOf(plan)?.name }, foldDue, why)];
    }
  }

  #isWanted(plan: PlanState): boolean {
    return this.#plans.get(plan.key) === plan && !this.#o.closing?.aborted;
  }

  /** Reports and retries a failure. @param run returns when it is due again, or undefined if it still is */
  #unlessDeferred(kind: Kind, plan: PlanState, run: () => Promise<number | undefined>): Promise<void> {
    return this.#deferrals.unlessDeferred(
      plan.causes[kind],
      plan.rule,
      run,
      (error) => failureOf({ kind, vm: plan.vm, job: jobOf(plan)?.name }, error, this.#o.log),
    );
  }

  /** @param plans those of one job, or all VMs' own */
  async #runJob(job: string, plans: readonly PlanState[], track: Track): Promise<void> {
    const lane = `job ${job}`;
    if (this.#lanes.isLocked(lane)) return;
    const due = await this.#lanes.run(lane, () => this.#findDue(plans));
    const folds = plans.filter((plan) => !plan.isUnderWay && this.#isFoldDue(plan));
    const backups = due.map(async (plan) => {
      await this.#attempt(plan, track).finally(() => plan.isUnderWay = false);
      if (this.#isFoldDue(plan)) await this.#foldWhenFree(plan, track);
    });
    await Promise.all([...backups, ...folds.map((plan) => this.#foldWhenFree(plan, track))]);
  }

  /** Marks them as under way, and returns the longest overdue first. */
  async #findDue(plans: readonly PlanState[]): Promise<readonly PlanState[]> {
    const due: PlanState[] = [];
    for (const plan of plans) {
      if (plan.isUnderWay || !this.#isWanted(plan)) continue;
      if (this.#deferrals.isDeferred(plan.causes.backup, plan.rule)) continue;
      const rule = JSON.stringify(plan.rule);
      // A host may wait hours for a slot, and must not read all of its backups at each pass.
      if (plan.stage !== undefined && plan.dueBy === rule) {
        due.push(plan);
        continue;
      }
      plan.stage = undefined;
      plan.dueBy = rule;
      await this.#unlessDeferred("backup", plan, () =>
        recordingRun(plan, async (record, requested) => {
          const next = await this.#refreshStatus(plan);
          if (next === undefined) due.push(plan);
          // It ran before a restart, or on the VM's previous host.
          else if (!plan.run) record((plan.latest?.taken ?? -1) >= requested ? "completed" : "skipped");
          return next;
        }));
    }
    for (const plan of due) plan.isUnderWay = true;
    return due.sort((a, b) => (a.due ?? 0) - (b.due ?? 0));
  }

  /** Waits for a worker and for the VM, and then makes the backup. */
  async #attempt(plan: PlanState, track: Track): Promise<void> {
    const { vm, causes } = plan;
    await this.#unlessDeferred("backup", plan, () =>
      runWhenFree({
        vm,
        queue: this.#o.queue,
        kind: JOB_RUN.kind,
        firstStep: { kind: "backup" },
        takeWorker: () => this.#takeWorker(plan),
        isWanted: () => this.#isWanted(plan),
        onWait(wait) {
          plan.stage = typeof wait === "string" ? "queue" : "vm";
          plan.obstacle = typeof wait === "string" ? undefined : wait.activity;
        },
      }, (worker) => {
        worker.share?.markServed();
        plan.stage = "running";
        return this.#run(plan, track).finally(() => plan.stage = undefined);
      }));
    if (plan.stage === undefined) plan.obstacle = this.#deferrals.collisionOf(causes.backup);
  }

  /** Undefined if other hosts have all of the job's slots. */
  async #takeWorker(plan: PlanState): Promise<AsyncDisposable & { share?: SlotShare } | undefined> {
    const { name = "", maxhosts = 0, parallel = 1 } = jobOf(plan) ?? {};
    const held = new AsyncDisposableStack();
    const share = maxhosts > 0 ? held.use(await this.#slots.share(name, maxhosts, plan.vm)) : undefined;
    if (maxhosts > 0 && share === undefined) {
      plan.stage = "slot";
      return undefined;
    }
    held.use(await this.#workers.take(`backup ${name}`, parallel, plan.due ?? 0));
    return Object.assign(held, share && { share });
  }

  /** Makes a backup, and applies retention. Returns when to check again. */
  #run(plan: PlanState, track: Track): Promise<number> {
    const before = plan.latest?.name;
    return recordingRun(plan, async (record) => {
      record("running");
      // Otherwise the backup would take the room that was made for the fold, and the pool would stay full.
      if (this.#deferrals.hasFailed(plan.causes.fold)) await this.#fold(plan, track);
      await makingRoom(() => this.#backUp(plan, track), async () => {
        const hasDropped = await this.#prune(plan, track);
        if (hasDropped) await this.#fold(plan, track);
        return hasDropped;
      });
      plan.stage = undefined;
      await this.#refreshStatus(plan); // the upload does not depend on pruning
      await this.#prune(plan, track).catch((error) => {
        // The backup is made, and the next run applies retention.
        if (setbackOf(error) === "failed") throw error;
      });
      record(plan.latest?.name === before ? "unchanged" : "completed");
      return await this.#refreshStatus(plan) ?? 0;
    });
  }

  /** One backup per VM, so that no backlog delays the latest backup of another VM. */
  async #uploadAll(target: string, plans: readonly PlanState[], track: Track): Promise<void> {
    const lane = `target ${target}`;
    if (target === "" || this.#lanes.isLocked(lane)) return;
    const folds: Promise<void>[] = [];
    await this.#lanes.run(lane, async () => {
      for (const plan of plans) {
        if (!plan.pending || plan.folding === "running" || !this.#isWanted(plan)) continue;
        if (jobOf(plan)?.target !== target) continue;
        await this.#unlessDeferred("upload", plan, () => this.#upload(target, plan, track));
        // On a slow line, this is the only time at which no upload reads the chain.
        if (plan.foldAt && !this.#o.queue.blockerOf(plan.vm, JOB_RUN)) {
          plan.foldAt = 0;
          if (this.#isFoldDue(plan)) folds.push(awaitedLater(this.#foldWhenFree(plan, track, true)));
        }
      }
    });
    await Promise.all(folds);
  }

  async #upload(target: string, plan: PlanState, track: Track): Promise<number | undefined> {
    const { vm } = plan;
    const offsite = await this.#o.offsite();
    if (await offsite.targets.isInMaintenance(target)) return undefined;
    await this.#refreshStatus(plan);
    const name = plan.pending;
    if (name) {
      await track("BackupUpload", vm, (control) => offsite.uploadIfFree({ target, vm, name }, control));
    }
    await this.#refreshStatus(plan);
    return 0;
  }

  /** Updates a plan's status from its pool. Returns when to look again, or undefined if a backup is due. */
  async #refreshStatus(plan: PlanState): Promise<number | undefined> {
    const { clock, offsite, recheckMs = RETRY_MS } = this.#o, { rule } = plan, target = jobOf(plan)?.target;
    plan.due ??= clock(); // so that the alert also fires if the pool cannot be read
    const { all, own, sound } = await this.#backupsOf(plan), now = clock();
    // A backup from the future, by a wrong clock, must not suspend the schedule.
    const horizon = now + ("everyMs" in rule ? rule.everyMs : RETRY_MS);
    plan.addedAt = Math.min(plan.addedAt, now);
    const times = [plan.ran, own.at(-1)?.manifest.taken ?? 0];
    const last = Math.max(0, ...times.filter((time) => time < horizon));
    if ("everyMs" in rule) plan.due = last ? last + rule.everyMs : Math.min(plan.due, now);
    else plan.due = dueTime(rule, last || plan.addedAt, horizon);
    this.#reportSuspects(plan, all, own);
    const requested = jobOf(plan)?.requested;
    // The clock of the host that has taken the request may be behind.
    if (requested && plan.run && plan.run.requested !== requested) plan.due = Math.min(plan.due, requested);
    const newest = own.at(-1);
    plan.latest = newest && { name: newest.name, taken: newest.manifest.taken };
    plan.good = latestThat(all, isRestorable)?.taken ?? 0;
    const id = target ? await (await offsite()).targets.idOf(target) : undefined;
    const isUploaded = ({ uploaded }: StoredBackup): boolean => id === undefined || !!uploaded?.includes(id);
    const latest = sound.findLastIndex(isUploaded);
    plan.pending = sound.findLast((backup) => !isUploaded(backup))?.name;
    plan.uploaded = target ? sound[latest]?.manifest.taken ?? plan.uploaded ?? 0 : undefined;
    plan.behind = target ? Number(latest < sound.length - 1) : undefined;
    return plan.due > now ? Math.min(plan.due, now + recheckMs) : undefined;
  }

  /** The VM's backups in the plan's pool, the plan's own among them, and those of these without damage. */
  async #backupsOf(
    plan: BackupPlan,
  ): Promise<{ all: readonly Backup[]; own: readonly StoredBackup[]; sound: readonly StoredBackup[] }> {
    const { store } = this.#o, job = jobOf(plan)?.name;
    const stored = await store.list(plan.vm, [plan.rule.pool]), all = await store.describe(stored);
    const own = stored.filter(({ manifest }) => job ? manifest.job === job : manifest.scheduled);
    const intact = new Set(all.filter(({ flaw }) => flaw === "").map(({ name }) => name));
    return { all, own, sound: own.filter(({ name }) => intact.has(name)) };
  }

  async #backUp(plan: PlanState, track: Track): Promise<void> {
    const { backups, clock } = this.#o, { vm, rule: { pool } } = plan, job = jobOf(plan);
    const now = clock(), { own, sound } = await this.#backupsOf(plan), last = own.at(-1);
    if (last === undefined || last !== sound.at(-1) || !await backups.isUnchangedSince(last)) {
      const options = { pool, full: false, exclude: [], deadline: BACKUP_DEADLINE_S };
      // `scheduled` puts a backup under the retention of the VM's own schedule.
      const origin = { scheduled: !job, job: job?.name, isOffsite: !!job?.target };
      const limits = {
        chainMax: keepTotal(keepOf(plan)),
        bandwidthMiB: job?.bandwidth,
        mustStage: !job?.allowstall,
        compress: job?.compress,
        fullEvery: job?.fullevery,
        compareEvery: COMPARE_EVERY,
      };
      await track(
        "VmBackup",
        vm,
        async (control) => void await backups.take(vm, { ...options, ...origin, ...limits }, control),
      );
    }
    plan.ran = now;
  }

  /** Returns whether retention has dropped any backup. */
  async #prune(plan: PlanState, track: Track): Promise<boolean> {
    const { backups, offsite } = this.#o, { vm } = plan, job = jobOf(plan);
    const rule = { keep: keepOf(plan), job: job?.name, timezone: job?.timezone };
    let { all, own, sound } = await this.#backupsOf(plan);
    const latest = own.at(-1);
    if (latest === undefined || !sound.includes(latest) || unretainedBackups(all, rule).length === 0) {
      return false;
    }
    const trustedMs = expiredBackups(all, rule).length === 0 ? BASES_TRUSTED_MS : 0;
    // Nothing is pruned until the latest backup has been read back intact.
    await track("BackupVerify", vm, async (control) => {
      all = await backups.scrub(vm, [latest], control, "review", trustedMs);
    });
    if (!all.some(({ name, flaw }) => name === latest.name && flaw === "")) return false;
    // On a line that is slower than retention, no upload would ever finish.
    const busy = job?.target ? (await offsite()).transferring(vm) : [];
    const names = unretainedBackups(all, rule, busy).map(({ name }) => name);
    await onStorage(msg`Cannot prune its backups`, () => backups.folds.expire(vm, plan.rule.pool, names));
    plan.folding = undefined;
    plan.foldAt = 0;
    plan.foldDue ??= this.#o.clock();
    return names.length > 0;
  }

  #isFoldDue(plan: PlanState): boolean {
    // `good` tells that the pool has answered, and has backups.
    if (plan.folding || plan.isFoldUnderWay || !plan.good) return false;
    const waitMs = (plan.foldAt ?? 0) - this.#o.clock();
    return !(waitMs > 0 && waitMs <= FOLD_RETRY_MS) &&
      !this.#deferrals.isDeferred(plan.causes.fold, plan.rule);
  }

  /**
   * A job folds one VM's backups at a time, beside its backups, so that none waits for another VM's fold.
   * @param holdsUploads whether the VM's next upload waits until then
   */
  async #foldWhenFree(plan: PlanState, track: Track, holdsUploads: boolean = false): Promise<void> {
    const pool = `fold ${jobOf(plan)?.name ?? ""}`;
    plan.isFoldUnderWay = true;
    if (holdsUploads) plan.folding = "running";
    try {
      await runWhenFree({
        vm: plan.vm,
        queue: this.#o.queue,
        kind: JOB_RUN.kind,
        takeWorker: () => this.#workers.take(pool, 1, plan.foldDue ?? Infinity),
        isWanted: () => this.#isWanted(plan),
      }, () => this.#fold(plan, track));
    } finally {
      plan.isFoldUnderWay = false;
      if (plan.folding === "running") plan.folding = undefined;
    }
  }

  /** Call it within a job's run on the VM. */
  async #fold(plan: PlanState, track: Track): Promise<void> {
    const { backups: { folds }, clock } = this.#o;
    const { vm, rule: { pool } } = plan;
    await this.#unlessDeferred("fold", plan, async () => {
      let isDone = false;
      plan.folding = "running";
      try {
        isDone = await onStorage(
          msg`Cannot fold its backups`,
          () => folds.foldDue(vm, pool, track, jobOf(plan)?.bandwidth),
        );
      } finally {
        plan.folding = isDone ? "done" : undefined;
        plan.foldDue = isDone ? undefined : plan.foldDue ?? clock();
      }
      plan.foldAt = isDone ? 0 : clock() + FOLD_RETRY_MS;
      return 0;
    });
  }

  #reportSuspects({ key }: PlanState, all: readonly Backup[], own: readonly StoredBackup[]): void {
    const { health } = this.#o;
    const problem = comparisonProblem(all, own.at(-1));
    if (problem) health?.report(`suspect ${key}`, problem);
    else health?.clear(`suspect ${key}`);
  }
}

function newPlanState(plan: BackupPlan, addedAt: number): PlanState {
  const key = keyOf(plan);
  const causes = { backup: `backup ${key}`, upload: `upload ${key}`, fold: `fold ${key}` };
  return { ...plan, key, causes, addedAt, ran: 0 };
}

/**
 * Keeps what a step finds for the request that was the latest when it began, or its failure. After a
 * collision, the request is still waiting.
 */
async function recordingRun<T>(
  plan: PlanState,
  step: (record: (state: RunOutcome["state"]) => void, requested: number) => Promise<T>,
): Promise<T> {
  const requested = jobOf(plan)?.requested ?? 0;
  const earlier = plan.run;
  const record = (state: RunOutcome["state"], reason: MessageLike = ""): void => {
    const backup = state === "completed" || state === "unchanged" ? plan.latest?.name ?? "" : "";
    plan.run = { requested, outcome: { state, backup, ...withFields("reason", reason) } };
  };
  try {
    return await step(record, requested);
  } catch (error) {
    if (setbackOf(error) === "busy") plan.run = earlier;
    else record("failed", errorDetail(error));
    throw error;
  }
}

function keepOf({ rule: { keep } }: BackupPlan): Keep {
  return typeof keep === "number" ? { last: keep } : keep;
}

/** What the comparisons of a VM's backups with its disks have found, or that one could not be made. */
function comparisonProblem(all: readonly Backup[], latest: StoredBackup | undefined): Fault | undefined {
  const newest = all.at(-1);
  if (newest === undefined) return undefined;
  const problem = { code: "backup_suspect", subject: `vm:${newest.vm}` } as const;
  const owner = msg`VM "${newest.vmdef.name}"`;
  const suspect = all.findLast(({ doubt }) => doubt);
  if (suspect) {
    return {
      ...problem,
      reason: msg`backups of ${owner} up to ${mention.value(suspect.name)} are suspect: ${
        safe(suspect.doubt ?? "")
      }`,
    };
  }
  const overdue = latest?.manifest.disks.find(({ uncompared = 0 }) => uncompared > COMPARE_EVERY);
  return overdue && {
    ...problem,
    reason: msg`the last ${overdue.uncompared} backups of ${owner} were not compared with ${
      mention.path(quoteIfNeeded(overdue.path))
    }`,
    remedy: msg`Free space for staging a full copy, or run [virtx vm backup --full]`,
  };
}
