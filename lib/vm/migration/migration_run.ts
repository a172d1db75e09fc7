// SPDX-License-Identifier: GPL-2.0-or-later
import type { DomainJob } from "../../libvirt/bindings/job.ts";
import type { MigrationOptions } from "../../libvirt/migration/migration.ts";
import { MigrationState } from "../../model/enums.ts";
import type { MigrationInfo } from "../../model/vm.ts";
import type { MigrationRecord } from "../../registry/migration_record.ts";
import { CopyPace } from "../mirrors/copy_pace.ts";
import type { LagReport } from "../mirrors/lag_report.ts";
import { Convergence } from "./convergence.ts";
import { NO_MIGRATION } from "./migration_progress.ts";
import { isLive } from "./migration_settlement.ts";
import { isMirrored } from "../../model/storage/local_file.ts";
import type { Message } from "../../model/message.ts";

/** A migration away from this host, until it is settled. */
export class MigrationRun {
  readonly record: MigrationRecord;
  readonly convergence: Convergence;
  /** The pace at which its local disks are copied. */
  readonly pace = new CopyPace();
  /**
   * Aborts a migration that this process has started. One of an earlier process is aborted through libvirt's
   * job.
   */
  readonly abort = new AbortController();
  readonly #ended = Promise.withResolvers<void>();
  info: MigrationInfo;
  /** Whether a client requested the abort. */
  cancelled = false;
  /** Why it was given up, or the error of libvirt. */
  failure: Message | undefined;
  /** Why it cannot be settled yet, or an empty text. */
  doubt = "";
  /** Whether an administrator has confirmed that the VM is not on the target, which does not answer. */
  takenBack = false;
  /** Whether no guest runs, and only the target, which does not answer, could tell what has become of it. */
  isStalled = false;
  /** Whether high availability has proof that the target is dead, and restarts the VM. */
  isAbandoned = false;
  /**
   * Whether the VM has stayed here and other operations may go on. The target is still asked until nothing of
   * the VM is left there.
   */
  hasStayed = false;
  /** Whether the guest can only go on once the target answers. */
  awaitsTarget = false;

  constructor(record: MigrationRecord, readonly lagReport: LagReport) {
    const { source, target, startedAt } = record;
    this.record = record;
    this.convergence = new Convergence(record.options);
    this.info = { ...NO_MIGRATION, state: MigrationState.setup, source, target, ts: startedAt };
  }

  /** Resolves when other operations on the VM may go on, here or on the target. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /** Tells those who wait that it has ended. */
  end(): void {
    this.lagReport.update(undefined);
    this.#ended.resolve();
  }

  /** Updates state and progress from libvirt's job. */
  progress(job: Partial<DomainJob>, progress: MigrationInfo["progress"]): void {
    const hasBegun = (job.dataTotal ?? 0) > 0 || (job.memoryTotal ?? 0) > 0;
    const state = this.cancelled ? this.info.state : hasBegun ? MigrationState.active : MigrationState.setup;
    this.info = { ...this.info, progress, state };
  }
}

/**
 * The migrations away from this host that are not settled, and the outcome of each VM's last migration in
 * this process.
 */
export class MigrationRuns {
  readonly #runs = new Map<string, MigrationRun>();
  readonly #last = new Map<string, MigrationInfo>();

  /** The migration of a VM that is not settled yet. */
  of(vm: string): MigrationRun | undefined {
    return this.#runs.get(vm);
  }

  /** The migration that excludes other operations on the VM. */
  underWay(vm: string): MigrationRun | undefined {
    const run = this.#runs.get(vm);
    return run?.hasStayed ? undefined : run;
  }

  /** The target of each migration that is under way, by VM. */
  targets(): Map<string, string> {
    const underWay = [...this.#runs.values()].filter(({ hasStayed }) => !hasStayed);
    return new Map(underWay.map(({ record }) => [record.vm, record.target]));
  }

  /** The current migration, or else the last one. */
  info(vm: string): MigrationInfo | undefined {
    return this.underWay(vm)?.info ?? this.#last.get(vm);
  }

  enter(record: MigrationRecord, lagReport: LagReport): MigrationRun {
    const run = new MigrationRun(record, lagReport);
    this.#runs.set(record.vm, run);
    return run;
  }

  /** Keeps the outcome of a migration. */
  finish(run: MigrationRun, end: Pick<MigrationInfo, "state" | "reason" | "reason_fields" | "te">): void {
    run.info = { ...run.info, ...end };
    this.#last.set(run.record.vm, run.info);
  }

  /** Removes a migration, unless a newer one has replaced it. Its outcome is kept. */
  remove(run: MigrationRun): void {
    const { vm } = run.record;
    if (this.#runs.get(vm) === run) this.#runs.delete(vm);
  }

  /** Forgets the outcome of a VM's last migration, because the VM's new host knows it. */
  forgetLast(vm: string): void {
    this.#last.delete(vm);
  }
}

/**
 * The parameters for libvirt.
 * @param address of the target
 */
export function migrationOf(record: MigrationRecord, address: string): MigrationOptions {
  const { bandwidth, connections, convergence } = record.options;
  if (!isLive(record)) return { address };
  const mirrored = record.copies?.disks.filter(isMirrored) ?? [];
  return {
    address,
    live: {
      ...(record.held && record.running && { paused: true }),
      ...(convergence.includes("throttle") && { autoConverge: {} }),
      ...(convergence.includes("postcopy") && { postCopy: true }),
      ...(connections > 0 && { parallelConnections: connections }),
      ...(bandwidth > 0 && { bandwidthMiBps: bandwidth }),
      ...(mirrored.length > 0 && {
        copiedDisks: mirrored.map(({ target }) => target),
        copiesTopsOnly: !mirrored.some(({ isCopiedWhole }) => isCopiedWhole),
      }),
    },
  };
}
