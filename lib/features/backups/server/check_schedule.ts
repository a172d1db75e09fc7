// SPDX-License-Identifier: GPL-2.0-or-later
/** Verifies and boots backups at their intervals. The backups themselves record when that last happened. */
import type { Fault, Health } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { type Backup, DRILL_DEADLINE_S } from "../../../model/storage/backup.ts";
import { isGood, isRestorable, isTrusted, latestThat } from "../../../model/storage/backup_verdict.ts";
import { drillFailure } from "../../../model/storage/drill.ts";
import { Deferrals } from "../../../scheduler/jobs/deferrals.ts";
import { RETRY_MS } from "../../../scheduler/jobs/retries.ts";
import { isLate, UPKEEP_LATE_MS } from "../../../scheduler/jobs/timing.ts";
import { Workers } from "../../../scheduler/jobs/workers.ts";
import type { Clock } from "../../../std/clock.ts";
import { Semaphore } from "../../../std/semaphore.ts";
import type { BackupStore } from "../../../storage/backups/backup_store.ts";
import type { Backups } from "./backups.ts";
import type { CheckRule, Track } from "./plans.ts";
import { failureOf, latenessOf } from "./schedule_faults.ts";
import type { DrillUseCases } from "./use_cases.ts";

export interface CheckScheduleOptions {
  readonly backups: Pick<Backups, "scrub">;
  readonly store: Pick<BackupStore, "list" | "describe" | "probe">;
  readonly closing?: AbortSignal;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

type Kind = "verification" | "drill";

/** Given a VM's backups: when its check is due next, or the check if it is due now. */
type Planner = (vm: string, all: readonly Backup[], everyMs: number) => number | (() => Promise<unknown>);

interface Check {
  readonly kind: Kind;
  readonly vm: string;
  readonly key: string;
  rule: CheckRule;
  /** When this process found it due, UTC milliseconds. Undefined while it is not. */
  due?: number | undefined;
  stage?: "queued" | "running" | undefined;
}

/** One verification and one drill run at a time. Calls may overlap, and neither kind waits for the other. */
export class CheckSchedule {
  readonly #o: CheckScheduleOptions;
  readonly #deferrals: Deferrals;
  readonly #workers = new Workers();
  readonly #reads = new Semaphore(1);
  /** By VM. */
  readonly #checks: Readonly<Record<Kind, Map<string, Check>>> = {
    verification: new Map(),
    drill: new Map(),
  };

  constructor(options: CheckScheduleOptions) {
    this.#o = options;
    this.#deferrals = new Deferrals(options);
  }

  /** Verifies the backups that are due. */
  async verify(rules: ReadonlyMap<string, CheckRule>, track: Track): Promise<void> {
    const { backups, clock } = this.#o;
    await this.#runDue("verification", rules, (vm, all, everyMs) => {
      const now = clock();
      const times = all.map(({ verified, taken }) => verified || taken);
      if (times.every((time) => Math.abs(now - time) < everyMs)) return Math.min(now, ...times) + everyMs;
      // All at once, so that shared bases are read once per interval.
      return () => track("BackupVerify", vm, async (control) => void await backups.scrub(vm, all, control));
    });
  }

  /** Boots the latest backup of each VM that is due. A failure is reported until a drill passes. */
  async test(
    rules: ReadonlyMap<string, CheckRule>,
    track: Track,
    drills: () => Promise<Pick<DrillUseCases, "run">>,
  ): Promise<void> {
    await this.#runDue("drill", rules, (vm, all, everyMs) => {
      const now = this.#o.clock();
      const latest = latestThat(all, isGood, isTrusted, isRestorable);
      const last = all.findLast(({ test }) => test);
      if (latest === undefined) return now + Math.min(everyMs, RETRY_MS);
      if (last?.test && Math.abs(now - last.test.time) < everyMs) {
        if (last.test.passed) return Math.min(now, last.test.time) + everyMs;
        if (last === latest) throw drillFailure(last.name, last.test);
      }
      return () =>
        track(
          "BackupTest",
          vm,
          async (control) => (await drills()).run(vm, latest.name, DRILL_DEADLINE_S, control),
        );
    });
  }

  /** The checks that are overdue although they have not failed, by a key that stays the same. */
  *late(): Generator<readonly [string, Fault]> {
    const now = this.#o.clock();
    for (const checks of Object.values(this.#checks)) {
      for (const { kind, vm, key, rule: { everyMs, label }, due, stage } of checks.values()) {
        if (due === undefined || this.#deferrals.hasFailed(key)) continue;
        if (!isLate(now - due, () => stage !== "running" && now - due >= everyMs, UPKEEP_LATE_MS)) continue;
        const why = stage === "running"
          ? "it is still running"
          : this.#deferrals.collisionOf(key) ?? "it waits for those of other VMs";
        yield [key, latenessOf({ kind, vm, label }, due, why)];
      }
    }
  }

  async #runDue(kind: Kind, rules: ReadonlyMap<string, CheckRule>, plan: Planner): Promise<void> {
    const checks = this.#checks[kind];
    for (const { vm, key } of checks.values()) {
      if (!rules.has(vm) && checks.delete(vm)) this.#deferrals.forget(key);
    }
    const attempts: Promise<void>[] = [];
    for (const [vm, rule] of rules) {
      const check = checks.getOrInsertComputed(vm, () => ({ kind, vm, key: `${kind} ${vm}`, rule }));
      check.rule = rule;
      if (check.stage || this.#deferrals.isDeferred(check.key, rule)) continue;
      check.stage = "queued";
      const attempt = this.#deferrals.unlessDeferred(
        check.key,
        rule,
        () => this.#attempt(check, plan),
        (error) => failureOf({ kind, vm, label: rule.label }, error, this.#o.log),
      );
      attempts.push(attempt.finally(() => check.stage = undefined));
    }
    await Promise.all(attempts);
  }

  /** Returns when it is due again, or undefined if it is no longer wanted. */
  async #attempt(check: Check, plan: Planner): Promise<number | undefined> {
    const { store, clock, closing } = this.#o;
    const { kind, vm } = check;
    const nextStep = async (): Promise<ReturnType<Planner>> => {
      const all = await store.describe(await store.list(vm, (await store.probe()).answering));
      return plan(vm, all, check.rule.everyMs);
    };
    let step = await this.#reads.run(nextStep);
    if (typeof step !== "number") {
      check.due = Math.min(check.due ?? Infinity, clock());
      using _worker = await this.#workers.take(kind, 1, check.due);
      if (closing?.aborted || this.#checks[kind].get(vm) !== check) return undefined;
      check.stage = "running";
      // Hours may have passed, in which backups have come and gone.
      step = await nextStep();
      if (typeof step !== "number") await step();
    }
    check.due = undefined;
    return typeof step === "number" ? step : clock() + check.rule.everyMs;
  }
}
