// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../diagnostics/defect.ts";
import { type Fault, type Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import {
  type Backup,
  BACKUP_DEADLINE_S,
  type BackupRule,
  COMPARE_EVERY,
  DRILL_DEADLINE_S,
} from "../../../model/storage/backup.ts";
import { drillFailure } from "../../../model/storage/drill.ts";
import { errorDetail } from "../../../model/error.ts";
import { type Keep, keepTotal } from "../../../model/storage/retention.ts";
import { isGood, isRestorable, isTrusted, latestThat } from "../../../model/storage/backup_verdict.ts";
import { expiredBackups, unretainedBackups } from "../../../model/storage/backup_retention.ts";
import { mention, type MessageLike, msg, safe, withFields } from "../../../model/message.ts";
import type { HeldSlot, WorkSlots } from "../../../registry/work_slots.ts";
import { Deferrals, RETRY_MS } from "../../../scheduler/jobs/deferrals.ts";
import { dueTime } from "../../../scheduler/jobs/timing.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import type { Clock } from "../../../std/clock.ts";
import type { BackupStore, StoredBackup } from "../../../storage/backups/backup_store.ts";
import type { Backups } from "./backups.ts";
import type { Offsite } from "./offsite.ts";
import { type BackupPlan, jobOf, keyOf, type PlanStatus, type Track } from "./plans.ts";
import type { DrillUseCases } from "./use_cases.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { RunOutcome } from "../schema/job_runs.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

/** How many of a job's slots a waiting host tries at each pass. */
const SLOT_TRIES = 4;
/** How long a fold waits before it looks again whether its backups are still being read. */
const FOLD_RETRY_MS = 60_000;
/** How often retention reads a whole chain, as long as it only drops backups of that same chain. */
const BASES_TRUSTED_MS = 7 * 86_400_000;

/** Dependencies of {@link BackupSchedule}. */
export interface BackupScheduleOptions {
  readonly backups: Pick<Backups, "take" | "delete" | "isUnchangedSince" | "scrub" | "folds">;
  readonly store: Pick<BackupStore, "list" | "describe" | "probe">;
  readonly slots: WorkSlots;
  readonly offsite: () => Promise<Offsite>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

export type { Track };

type PlanState = { -readonly [K in keyof PlanStatus]: PlanStatus[K] } & {
  readonly key: string;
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
};

type Kind = "backup" | "upload" | "verification" | "drill" | "fold";

/**
 * Backs up, uploads and verifies the VMs of this host, by jobs and by their own rules. The backups themselves
 * tell what is due, so the schedule follows a VM to any host.
 */
export class BackupSchedule {
  readonly #o: BackupScheduleOptions;
  /** By kind and key. */
  readonly #deferrals: Deferrals;
  #plans = new Map<string, PlanState>();
  #lastPass = 0;
  readonly #lanes = new KeyedMutex();
  readonly #vms = new KeyedMutex();

  constructor(options: BackupScheduleOptions) {
    this.#o = options;
    this.#deferrals = new Deferrals(options);
  }

  get status(): Iterable<PlanStatus> {
    return this.#plans.values();
  }

  /**
   * Makes and uploads the backups that are due. Calls may overlap: each job and each target has its own lane,
   * so that a slow one delays no other.
   * @param plans all of this host
   */
  async runDue(plans: readonly BackupPlan[], track: Track): Promise<void> {
    const earlier = this.#plans;
    this.#plans = new Map(plans.map((plan) => {
      const key = keyOf(plan);
      return [key, Object.assign(this.#plans.get(key) ?? { key, addedAt: this.#lastPass, ran: 0 }, plan)];
    }));
    this.#lastPass = this.#o.clock();
    this.#forget("backup", (key) => this.#plans.has(key));
    this.#forget("fold", (key) => this.#plans.has(key));
    for (const key of earlier.keys()) if (!this.#plans.has(key)) this.#o.health?.clear(`suspect ${key}`);
    this.#forget("upload", (key) => this.#plans.get(key)?.pending !== undefined);
    const inLanes = (by: "name" | "target", run: (plans: readonly PlanState[]) => Promise<void>) =>
      [...Map.groupBy(this.#plans.values(), (plan) => `${by} ${jobOf(plan)?.[by] ?? ""}`)]
        .filter(([lane]) => !this.#lanes.isLocked(lane))
        .map(([lane, plans]) => this.#lanes.run(lane, () => run(plans)));
    await Promise.all([
      ...inLanes("name", async (plans) => {
        await this.#backUpAll(plans, track);
        // Last, so that no VM's backup waits for another's fold.
        for (const plan of plans) await this.#fold(plan, track);
      }),
      ...inLanes("target", (plans) => this.#uploadAll(plans, track)),
    ]);
  }

  /** Verifies the backups that are due. */
  async verify(rules: ReadonlyMap<string, Pick<BackupRule, "everyMs">>, track: Track): Promise<void> {
    const { backups, store, clock } = this.#o;
    await this.#runDue("verification", rules, async (vm, { everyMs }) => {
      const all = await store.describe(await store.list(vm, (await store.probe()).answering)), now = clock();
      const times = all.map(({ verified, taken }) => verified || taken);
      if (times.every((time) => Math.abs(now - time) < everyMs)) return Math.min(now, ...times) + everyMs;
      // All at once, so that shared bases are read once per interval.
      await track("BackupVerify", vm, async (control) => void await backups.scrub(vm, all, control));
      return clock() + everyMs;
    });
  }

  /** Boots the latest backup of each VM that is due. A failure is reported until a drill passes. */
  async test(
    rules: ReadonlyMap<string, Pick<BackupRule, "everyMs">>,
    track: Track,
    drills: () => Promise<Pick<DrillUseCases, "run">>,
  ): Promise<void> {
    const { store, clock } = this.#o;
    await this.#runDue("drill", rules, async (vm, { everyMs }) => {
      const all = await store.describe(await store.list(vm, (await store.probe()).answering)), now = clock();
      const latest = latestThat(all, isGood, isTrusted, isRestorable);
      const last = all.findLast(({ test }) => test);
      if (latest === undefined) return now + Math.min(everyMs, RETRY_MS);
      if (last?.test && Math.abs(now - last.test.time) < everyMs) {
        if (last.test.passed) return Math.min(now, last.test.time) + everyMs;
        if (last === latest) throw drillFailure(last.name, last.test);
      }
      await track(
        "BackupTest",
        vm,
        async (control) => (await drills()).run(vm, latest.name, DRILL_DEADLINE_S, control),
      );
      return clock() + everyMs;
    });
  }

  /** @param run returns when it is due again */
  async #runDue<Rule extends Pick<BackupRule, "everyMs">>(
    kind: Kind,
    rules: ReadonlyMap<string, Rule>,
    run: (vm: string, rule: Rule) => Promise<number>,
  ): Promise<void> {
    this.#forget(kind, (vm) => rules.has(vm));
    for (const [vm, rule] of rules) {
      await this.#unlessDeferred(kind, { key: vm, vm, rule }, () => run(vm, rule));
    }
  }

  #forget(kind: Kind, stays: (key: string) => boolean): void {
    this.#deferrals.forget((cause) => cause.startsWith(`${kind} `) && !stays(cause.slice(kind.length + 1)));
  }

  /**
   * Reports and retries a failure. @param run returns when it is due again, or undefined if it is still due
   */
  async #unlessDeferred(
    kind: Kind,
    { key, vm, rule }: { key: string; vm: string; rule: { everyMs?: number; name?: string; label?: string } },
    run: () => Promise<number | undefined>,
  ): Promise<void> {
    const { name: job, label } = rule;
    const of = job ? msg` of job "${job}"` : label ? msg` of ${label}` : "";
    await this.#deferrals.unlessDeferred(`${kind} ${key}`, rule, run, (error) => {
      logFailure(this.#o.log, "warn", `a scheduled ${kind} has failed`, error, { vm, job });
      return {
        code: kind === "upload" ? "backup_upload_failed" : "backup_failed",
        subject: `vm:${vm}`,
        ...job && { objects: [`backup-jobs/${job}`] },
        reason: msg`a scheduled ${safe(kind)}${of} has failed: ${errorDetail(error)}`,
      };
    });
  }

  /** @param plans those of one job, or all VMs' own */
  async #backUpAll(plans: readonly PlanState[], track: Track): Promise<void> {
    const due: PlanState[] = [];
    for (const plan of plans) {
      const rule = JSON.stringify(plan.rule);
      // A host may wait hours for a slot, and must not read all of its backups at each pass.
      if (plan.stage === "slot" && plan.dueBy === rule) due.push(plan);
      else {
        plan.stage = undefined;
        plan.dueBy = rule;
        await this.#unlessDeferred(
          "backup",
          plan,
          () =>
            recordingRun(plan, async (record, requested) => {
              const next = await this.#refreshStatus(plan);
              if (next === undefined) due.push(plan);
              // It ran before a restart, or on the VM's previous host.
              else if (!plan.run) record((plan.latest?.taken ?? -1) >= requested ? "completed" : "skipped");
              return next;
            }),
        );
      }
    }
    const job = due[0] && jobOf(due[0]);
    await using slot = job?.maxhosts ? await this.#takeSlot(job.name, job.maxhosts) : null;
    for (const plan of due) plan.stage = slot === undefined ? "slot" : "queue";
    if (slot === undefined) return;
    await forEachConcurrently(job?.parallel ?? 1, due, (plan) =>
      this.#vms.run(plan.vm, async () => {
        if (this.#plans.get(plan.key) !== plan) return; // the VM or the job has gone meanwhile
        await this.#unlessDeferred("backup", plan, () =>
          recordingRun(plan, async (record) => {
            const before = plan.latest?.name;
            record("running");
            plan.stage = "running";
            await this.#backUp(plan, track).finally(() => plan.stage = undefined);
            await this.#refreshStatus(plan); // the upload does not depend on pruning
            await this.#prune(plan, track);
            record(plan.latest?.name === before ? "unchanged" : "completed");
            return await this.#refreshStatus(plan) ?? 0;
          }));
      }));
  }

  async #takeSlot(job: string, count: number): Promise<HeldSlot | undefined> {
    const first = Math.floor(Math.random() * count);
    for (let tried = 0; tried < Math.min(count, SLOT_TRIES); tried++) {
      const slot = await this.#o.slots.take(`backup job ${job} ${(first + tried) % count}`);
      if (slot) return slot;
    }
  }

  /** One backup per VM, so that no backlog delays the latest backup of another VM. */
  async #uploadAll(plans: readonly PlanState[], track: Track): Promise<void> {
    for (const plan of plans) {
      const { vm, key } = plan, target = jobOf(plan)?.target;
      if (!target || !plan.pending || plan.folding === "running" || this.#plans.get(key) !== plan) continue;
      await this.#unlessDeferred("upload", plan, async () => {
        const offsite = await this.#o.offsite();
        if (await offsite.targets.isInMaintenance(target)) return undefined;
        await this.#refreshStatus(plan);
        const name = plan.pending;
        if (name) await track("BackupUpload", vm, (control) => offsite.upload({ target, vm, name }, control));
        await this.#refreshStatus(plan);
        return 0;
      });
      // On a slow line, this is the only time at which no upload reads the chain.
      if (plan.foldAt && !this.#vms.isLocked(vm)) {
        plan.foldAt = 0;
        await this.#fold(plan, track);
      }
    }
  }

  /** Updates a plan's status from its pool. Returns when to look again, or undefined if a backup is due. */
  async #refreshStatus(plan: PlanState): Promise<number | undefined> {
    const { clock, offsite } = this.#o, { rule } = plan, target = jobOf(plan)?.target;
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
    return plan.due > now ? Math.min(plan.due, now + RETRY_MS) : undefined;
  }

  /** The VM's backups in the plan's pool, the plan's own among them, and those of these without damage. */
  async #backupsOf(
    plan: BackupPlan,
  ): Promise<{ all: readonly Backup[]; own: readonly StoredBackup[]; sound: readonly StoredBackup[] }> {
    const { store } = this.#o, job = jobOf(plan)?.name;
    const stored = await store.list(plan.vm, [plan.rule.pool]), all = await store.describe(stored);
    const own = stored.filter(({ manifest }) => job ? manifest.job === job : manifest.scheduled);
    const damaged = new Set(all.filter(({ flaw }) => flaw !== "").map(({ name }) => name));
    return { all, own, sound: own.filter(({ name }) => !damaged.has(name)) };
  }

  async #backUp(plan: PlanState, track: Track): Promise<void> {
    const { backups, clock } = this.#o, { vm, rule: { pool } } = plan, job = jobOf(plan);
    const now = clock(), { own, sound } = await this.#backupsOf(plan), last = own.at(-1);
    if (last === undefined || last !== sound.at(-1) || !await backups.isUnchangedSince(last)) {
      const options = { pool, full: false, exclude: [], deadline: BACKUP_DEADLINE_S };
      // Older hosts would prune a job's backups by the VM's own rule if they were marked as scheduled.
      const origin = { scheduled: !job, job: job?.name, isOffsite: !!job?.target };
      const limits = {
        chainMax: keepTotal(keepOf(plan)),
        bandwidthMiB: job?.bandwidth,
        mustStage: job && !job.allowstall,
        compress: job?.compress,
        fullEvery: job?.fullevery,
        compareEvery: backups.folds.obstacle ? undefined : COMPARE_EVERY,
      };
      await track(
        "VmBackup",
        vm,
        async (control) => void await backups.take(vm, { ...options, ...origin, ...limits }, control),
      );
    }
    plan.ran = now;
  }

  async #prune(plan: PlanState, track: Track): Promise<void> {
    const { backups, offsite } = this.#o, { vm } = plan, job = jobOf(plan);
    const rule = { keep: keepOf(plan), job: job?.name, timezone: job?.timezone };
    let { all, own } = await this.#backupsOf(plan);
    const latest = own.at(-1);
    const canFold = backups.folds.obstacle === undefined;
    const dropped = canFold ? unretainedBackups : expiredBackups;
    if (latest === undefined || dropped(all, rule).length === 0) return;
    const trustedMs = expiredBackups(all, rule).length === 0 ? BASES_TRUSTED_MS : 0;
    // Nothing is pruned until the latest backup has been read back intact.
    await track("BackupVerify", vm, async (control) => {
      all = await backups.scrub(vm, [latest], control, "review", trustedMs);
    });
    if (!all.some(({ name, flaw }) => name === latest.name && flaw === "")) return;
    // On a line that is slower than retention, no upload would ever finish.
    const busy = job?.target ? (await offsite()).transferring(vm) : [];
    const names = dropped(all, rule, busy).map(({ name }) => name);
    if (canFold) {
      await onStorage(msg`Cannot prune its backups`, () => backups.folds.expire(vm, plan.rule.pool, names));
      plan.folding = undefined;
      plan.foldAt = 0;
    } else for (const name of names) await backups.delete(vm, name);
  }

  async #fold(plan: PlanState, track: Track): Promise<void> {
    const { backups: { folds }, clock } = this.#o;
    const { vm, key, rule: { pool } } = plan;
    const waitMs = (plan.foldAt ?? 0) - clock();
    if (plan.folding || waitMs > 0 && waitMs <= FOLD_RETRY_MS) return;
    // `good` tells that the pool has answered, and has backups.
    if (!plan.good || this.#plans.get(key) !== plan) return;
    await this.#unlessDeferred("fold", plan, () =>
      this.#vms.run(vm, async () => {
        let isDone = false;
        plan.folding = "running";
        try {
          isDone = !folds.obstacle && await onStorage(msg`Cannot fold its backups`, () =>
            folds.foldDue(vm, pool, track, jobOf(plan)?.bandwidth));
        } finally {
          plan.folding = isDone ? "done" : undefined;
        }
        plan.foldAt = isDone ? 0 : clock() + FOLD_RETRY_MS;
        return 0;
      }));
  }

  #reportSuspects({ key }: PlanState, all: readonly Backup[], own: readonly StoredBackup[]): void {
    const { backups, health } = this.#o;
    const problem = comparisonProblem(all, own.at(-1));
    if (problem && !backups.folds.obstacle) health?.report(`suspect ${key}`, problem);
    else health?.clear(`suspect ${key}`);
  }
}

/** Keeps what a step finds for the request that was the latest when it began, or its failure. */
async function recordingRun<T>(
  plan: PlanState,
  step: (record: (state: RunOutcome["state"]) => void, requested: number) => Promise<T>,
): Promise<T> {
  const requested = jobOf(plan)?.requested ?? 0;
  const record = (state: RunOutcome["state"], reason: MessageLike = ""): void => {
    const backup = state === "completed" || state === "unchanged" ? plan.latest?.name ?? "" : "";
    plan.run = { requested, outcome: { state, backup, ...withFields("reason", reason) } };
  };
  try {
    return await step(record, requested);
  } catch (error) {
    record("failed", errorDetail(error));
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
