// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { isDefect, logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import { operationsOf } from "../../domain_xml/parse.ts";
import type { MigrationOptions, MigrationOutcome } from "../../libvirt/migration/migration.ts";
import type { Mode } from "../../model/dry_run.ts";
import { MigrationState } from "../../model/enums.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { LONG_WORK_MS } from "../../model/limits.ts";
import type { Operation } from "../../model/operation.ts";
import type { MigrationInfo } from "../../model/vm.ts";
import { Message, msg, safe } from "../../model/message.ts";
import type { MigrationRecord, MigrationRecords } from "../../registry/migration_record.ts";
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { Pending } from "../../std/pending.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { LunGuests } from "../ownership/lun_guests.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import { originMessage } from "../operations/migration_origin.ts";
import type { DomainJob } from "../../libvirt/bindings/job.ts";
import { describeLag, type Lag } from "../mirrors/copy_pace.ts";
import { LagReport, type LagReportOptions } from "../mirrors/lag_report.ts";
import { allocatedBytes, mirroredPaths } from "./disk_copies.ts";
import { progressOf } from "./migration_progress.ts";
import { migrationOf, type MigrationRun, MigrationRuns } from "./migration_run.ts";
import { isLive } from "./migration_settlement.ts";
import { MigrationSettler, type MigrationSettlerOptions } from "./migration_settler.ts";
import { isLimitedByRekeying, type Rekeying } from "./rekeying.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { sendFiles } from "./sent_files.ts";
import { interruptionFault, type OwedGuests } from "../owed/owed_guests.ts";
import { coded } from "../../model/message_codes.ts";

/** Dependencies of {@link Migrations}. */
export interface MigrationsOptions extends MigrationSettlerOptions, LagReportOptions {
  readonly inventory: Pick<Inventory, "host">;
  readonly vms: Pick<LocalVms, "nameOf" | "what">;
  readonly storage: Pick<Storage, "contents" | "disks" | "files" | "layers">;
  readonly records: MigrationRecords;
  readonly rekeying: Rekeying;
  readonly holders: Pick<VmHolders, "migrated" | "insist">;
  readonly lunGuests: Pick<LunGuests, "requireNone">;
  readonly owed: Pick<OwedGuests, "of">;
  /** Runs a task with exclusive access to the VM. */
  readonly locked: (vm: string, task: () => Promise<void>) => Promise<void>;
}

/** The interval for following a running migration, and for trying to settle one. */
const FOLLOW_MS = 500, SETTLE_MS = 1_000;
/** The interval for asking the target about leftovers: it may be away for long. */
const LEFTOVER_MS = 3_000;
/** The interval after a defect. */
const DEFECT_MS = 60_000;
/** How long the target may take to create the files for local disks. Thick ones can be slow. */
const CREATION_TIMEOUT_MS = 600_000, THICK_MS_PER_MIB = 50;
/** How long an abort waits for the migration to end. */
const ABORT_TIMEOUT_MS = 25_000;

/**
 * The migrations away from this host.
 *
 * libvirt moves the guest from host to host by itself, so a migration continues when virtxd ends. virtxd
 * follows it, and settles what is left at the end. What counts is the final state in the two libvirts, not
 * what this process was told. A record on the shared storage is written before libvirt is asked for anything.
 * It makes the source, and no other host, responsible, and stays until everything is settled. Each step may
 * be repeated, so a crash at any moment only delays the end.
 *
 * Why no guest runs twice: virtxd never starts one for a migration. It resumes a paused guest in two cases
 * only:
 * - Here, if libvirt left it paused and the target's libvirt has no guest. At that point no migration is
 *   running on this side (there is no job, and the call has returned or its libvirtd has ended), so none can
 *   arrive later: a guest that is still waiting for its memory on the target is seen there, and so is one
 *   that libvirt there is just taking over. If the target does not answer, the guest stays paused until it
 *   does, or until an administrator confirms that it is not there (see {@link Migrations.takeBack}).
 * - On the target, if the guest was to be kept paused there (see below), and this host no longer has one.
 *
 * A paused guest here is ended only if the target has a complete one.
 *
 * libvirt itself starts the guest on the target when all of it has arrived, and resumes it here if it cannot
 * find out whether that happened. If the connection breaks at that moment, only QEMU's lock on each image
 * file prevents a second guest. Block devices have no such lock. So a guest with a writable block device is
 * kept paused on the target until libvirt has ended the one here. If the connection breaks then, one guest
 * runs here and a paused one is there, which is removed. The same holds for a guest whose disks are copied.
 */
export class Migrations implements AsyncDisposable {
  readonly #o: MigrationsOptions;
  readonly #runs = new MigrationRuns();
  readonly #settler: MigrationSettler;
  readonly #stopped = new AbortController();
  readonly #work = new Pending();

  constructor(options: MigrationsOptions) {
    this.#o = options;
    this.#settler = new MigrationSettler(options, this.#runs);
  }

  /**
   * Resumes the migrations of an earlier process. Returns once they are known; they are settled in the
   * background.
   */
  async recover(): Promise<void> {
    await this.#o.records.sweep();
    for (const record of await this.#o.records.list()) {
      if (this.#runs.of(record.vm)) continue; // an earlier attempt to recover has done so, and failed later
      this.#o.log.info("continuing a migration of an earlier process", {
        vm: record.vm,
        target: record.target,
      });
      const run = this.#enter(record);
      const domain = await this.#o.monitor.refresh(record.vm);
      if (domain?.xml !== undefined && hasFailed(record, operationsOf(domain.xml))) {
        run.hasStayed = true;
        this.#o.monitor.leaving(record.vm, false);
        await this.#o.monitor.refresh(record.vm);
      }
      this.#background(this.#settleEventually(run));
    }
  }

  /** Whether the VM is migrating, which excludes other operations on it. */
  isUnderWay(vm: string): boolean {
    return this.#runs.underWay(vm) !== undefined;
  }

  /** The target of each migration that is under way, by VM. */
  departures(): ReadonlyMap<string, string> {
    return this.#runs.targets();
  }

  /**
   * Waits for the end of the current migration. Never resolves if virtxd ends before.
   * @throws VirtxError conflict: there is none
   */
  async ended(vm: string): Promise<MigrationInfo> {
    const run = this.#runs.underWay(vm);
    if (!run) throw new VirtxError("not_migrating", msg`VM "${this.#o.vms.nameOf(vm)}" is not migrating`);
    await run.ended;
    return run.info;
  }

  /** The current migration, or else the last one of this process. */
  info(vm: string): MigrationInfo | undefined {
    return this.#runs.info(vm);
  }

  /** What the current migration waits for, if its disk copies cannot catch up. */
  waitOf(vm: string): LagReport["wait"] {
    return this.#runs.underWay(vm)?.lagReport.wait ?? {};
  }

  /**
   * Starts a migration that has passed all checks. Needs the VM's lock. Returns once the migration is
   * recorded.
   * @param o rewrite: see {@link MigrationOptions}
   * @throws VirtxError if it cannot be recorded; then nothing has begun
   */
  async begin(
    record: MigrationRecord,
    o: { readonly autostart: boolean } & Pick<MigrationOptions, "rewrite" | "dataAddress">,
  ): Promise<void> {
    const { records, operationLog, monitor, inventory, vms, peers, log } = this.#o;
    const { vm, target } = record;
    const address = peers.address(target);
    if (address === undefined) {
      const host = inventory.host(target)?.def.name ?? target;
      throw new VirtxError(
        "host_unavailable",
        msg`Cannot ${vms.what(vm, "migrate")}: host ${host} is no longer active; try again for another host`,
      );
    }
    await this.#forget(vm);
    await records.write(record);
    const run = this.#enter(record);
    await this.#faultPoint("recorded");
    const ts = await operationLog.begin("VmMigrate", vm, originMessage(record.source, o));
    await monitor.refresh(vm).catch(unlessDefect(log, "cannot refresh VM", { vm }));
    await this.#faultPoint("begun");
    run.info = { ...run.info, ts };
    const { rewrite, dataAddress } = o;
    this.#background(this.#migrate(run, { ...migrationOf(record, address), rewrite, dataAddress }));
  }

  /**
   * Aborts a migration and waits for its end.
   * @throws VirtxError conflict: there is none, or it ended otherwise; timeout
   */
  async abort(vm: string, { isDryRun }: Mode = {}): Promise<void> {
    const run = this.#runs.underWay(vm);
    const what = msg`Cannot ${this.#o.vms.what(vm, "abort the migration of")}`;
    if (run === undefined) {
      throw new VirtxError("not_migrating", msg`${what}: none is in progress`);
    }
    if (isDryRun) return;
    run.cancelled = true;
    run.info = { ...run.info, state: MigrationState.cancelling };
    this.#o.log.info("aborting a migration", { vm });
    await this.#giveUp(run);
    await settlesWithin(ABORT_TIMEOUT_MS, run.ended);
    if (this.isUnderWay(vm)) {
      const why = run.doubt === ""
        ? ""
        : msg`: ${run.doubt}; if its target is unreachable, and you are sure that it does not run there,
          resume it with [virtx vm register ${vm}]`;
      throw new VirtxError("timeout", msg`${what}: it has not ended yet${why}`);
    }
    if (run.info.state === MigrationState.completed) {
      throw new VirtxError("conflict", msg`${what}: it had already completed`);
    }
  }

  /**
   * Keeps a VM here whose migration cannot be settled because the target does not answer, after an
   * administrator has confirmed that it does not run there. Needs the VM's lock; the migration ends after the
   * lock is released.
   * @returns undefined if there is no such migration
   * @throws VirtxError conflict, unavailable: the target has the guest, or is active
   */
  async takeBack(vm: string, verb: string): Promise<{ readonly ended: Promise<void> } | undefined> {
    const run = this.#runs.underWay(vm);
    if (run === undefined) return undefined;
    const settlement = await this.#settler.look(run, false);
    if (settlement.kind !== "wait" || !settlement.silent) return undefined;
    const { source, target } = run.record;
    const { xml = "" } = this.#o.monitor.domain(vm) ?? {};
    await this.#o.lunGuests.requireNone({ uuid: vm, xml }, [target], verb);
    await this.#o.holders.insist(vm, verb, target);
    this.#o.log.warn("taking back a VM whose migration cannot be recovered", { vm, source, target });
    run.takenBack = true;
    return { ended: run.ended };
  }

  /** The target of a migration whose guest stands still or is lost until that host answers. */
  stalledTarget(vm: string): string | undefined {
    const run = this.#runs.underWay(vm);
    return run?.isStalled && !run.isAbandoned ? run.record.target : undefined;
  }

  /**
   * Leaves a VM to the {@link stalledTarget}, which is proven to be dead. The guest may have run there, so
   * what is left of it here is ended. The VM can then be taken over like any other one of that host.
   */
  abandon(vm: string): void {
    const run = this.#runs.underWay(vm);
    if (run !== undefined) run.isAbandoned = true;
  }

  /** Whether a migration has failed, and only its target remains to be tidied. */
  hasStayed(vm: string): boolean {
    return this.#runs.of(vm)?.hasStayed ?? false;
  }

  /** Leaves running migrations to libvirt, and their settlement to the next process. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped.abort();
    await this.#work.settled();
  }

  #enter(record: MigrationRecord): MigrationRun {
    this.#o.monitor.leaving(record.vm, true);
    return this.#runs.enter(record, new LagReport(this.#o, record.vm));
  }

  /**
   * Forgets an earlier migration whose target may still have something of the VM. The new migration finds
   * that out.
   */
  async #forget(vm: string): Promise<void> {
    const run = this.#runs.of(vm);
    if (!run?.hasStayed) return;
    this.#runs.remove(run);
    await this.#o.records.remove(vm);
  }

  /** Starts the migration in libvirt, follows it, and settles it. */
  async #migrate(run: MigrationRun, options: MigrationOptions): Promise<void> {
    const { hypervisor, log } = this.#o;
    const { record } = run;
    let outcome: MigrationOutcome | undefined;
    const moving = this.#createCopies(run)
      .then(() => hypervisor.migrations.run(record.vm, options, run.abort.signal))
      .then((ended) => {
        outcome = ended;
      }, (error) => {
        // An abort breaks the connection to the target, and libvirt may report that instead.
        if (!run.cancelled) run.failure ??= new Message(errorMessage(error));
        logFailure(log, "warn", "libvirt did not migrate", error, { vm: record.vm });
      });
    let over = false;
    const ended = moving.finally(() => over = true);
    while (!over && !this.#stopped.signal.aborted) {
      await Promise.race([ended, this.#pause(FOLLOW_MS)]);
      if (!over && isLive(record)) await this.#follow(run);
    }
    if (!over) return; // virtxd ends, but libvirt continues
    await this.#faultPoint("ended");
    await this.#settleEventually(run, outcome === "completed");
  }

  /** libvirt only copies into files that exist. */
  async #createCopies(run: MigrationRun): Promise<void> {
    const { record: { vm, target, copies }, abort } = run;
    if (copies === undefined) return;
    const thickMiB = copies.disks.reduce((sum, { thick, neededMiB }) => sum + (thick ? neededMiB : 0), 0);
    const timeoutMs = Math.min(LONG_WORK_MS, CREATION_TIMEOUT_MS + THICK_MS_PER_MIB * thickMiB);
    const signal = AbortSignal.any([abort.signal, AbortSignal.timeout(timeoutMs)]);
    await this.#o.peers.copies(target, vm, "create", signal);
    const stopped = AbortSignal.any([abort.signal, this.#stopped.signal]);
    await sendFiles(this.#o.storage, run.record, {
      signal: stopped,
      send: (chunk) => this.#o.peers.sendChunk(target, vm, chunk, stopped),
      onProgress: (dataProcessed, dataTotal, timeElapsedMs) => {
        const job = { dataProcessed, dataTotal, dataRemaining: dataTotal - dataProcessed, timeElapsedMs };
        run.progress(job, progressOf(job, 0));
      },
    });
    await this.#faultPoint("prepared");
  }

  /** Updates the progress, and does what is needed for the migration to end. */
  async #follow(run: MigrationRun): Promise<void> {
    const { hypervisor, rekeying, clock, log } = this.#o;
    const { vm, startedAt, options, lacksPostCopy } = run.record;
    try {
      const job = await hypervisor.job(vm);
      if (job === undefined) return;
      const { convergence } = run;
      run.progress(job, progressOf(job, convergence.downtimeMs));
      const lag = await this.#lagOf(run, job);
      run.lagReport.update(lag);
      const isLimited = hypervisor.migrations.areEncrypted && isLimitedByRekeying(run.record);
      const headroom = isLimited ? rekeying.headroom(options, job) : undefined;
      const action = convergence.next(job, job.timeElapsedMs ?? clock() - startedAt, headroom);
      if (action.kind === "none" || run.cancelled) return;
      log.info("a migration does not converge", { vm, ...action });
      if (action.kind === "downtime") await hypervisor.migrations.setMaxDowntime(vm, action.ms);
      else if (action.kind === "postcopy") await hypervisor.migrations.startPostCopy(vm);
      else {
        const noPostCopy = lacksPostCopy ? msg`; ${rekeying.whyNoPostCopy}` : "";
        const advice = lag ? msg`; ${lag.reason}, so first run ${lag.remedy}` : "";
        run.failure = coded(
          "migration_given_up",
          safe(msg`given up: ${action.reason}${noPostCopy}${advice}`),
        );
        await this.#giveUp(run);
      }
    } catch (error) {
      logFailure(log, "debug", "cannot follow a migration now", error, { vm });
    }
  }

  /** The memory follows once the disks have caught up. Until the deadline, only a steady lag counts. */
  async #lagOf({ record, pace }: MigrationRun, job: DomainJob): Promise<Lag | undefined> {
    const { vm, copies } = record;
    if (copies === undefined || job.memoryTotal) return undefined;
    const elapsedMs = job.timeElapsedMs ?? 0;
    // A disk that cannot be measured must not keep the deadline from being enforced.
    const allocated = await allocatedBytes(this.#o.hypervisor, vm, copies).catch(() => undefined);
    const progress = { done: job.diskProcessed ?? 0, total: job.diskTotal ?? 0 };
    if (allocated !== undefined) pace.add(progress, elapsedMs, allocated);
    const isLate = record.options.deadline > 0 && elapsedMs >= 1_000 * record.options.deadline;
    if (!(isLate ? pace.isOutpaced : pace.isBehind)) return undefined;
    const disks = mirroredPaths(copies, this.#o.monitor.domain(vm)?.xml ?? "");
    return describeLag({ uuid: vm, name: this.#o.vms.nameOf(vm) }, disks, pace);
  }

  async #giveUp(run: MigrationRun): Promise<void> {
    run.abort.abort();
    try {
      await this.#o.hypervisor.migrations.abort(run.record.vm); // the only way for a migration of an earlier process
    } catch (error) {
      logFailure(this.#o.log, "debug", "no job to abort", error, { vm: run.record.vm });
    }
  }

  /** Tries to settle a migration until that succeeds, or virtxd ends. */
  async #settleEventually(run: MigrationRun, completed = false): Promise<void> {
    const { log } = this.#o;
    const { vm } = run.record;
    let told = "";
    using _problem = { [Symbol.dispose]: () => this.#reportStandstill(run, "") };
    while (!this.#stopped.signal.aborted && this.#runs.of(vm) === run) {
      let again = true;
      let reason = "";
      let pauseMs = run.hasStayed ? LEFTOVER_MS : SETTLE_MS;
      try {
        await this.#o.locked(vm, async () => {
          if (this.#runs.of(vm) !== run) return;
          const settlement = await this.#settler.look(run, completed);
          run.awaitsTarget = settlement.kind === "start" || settlement.kind === "wait" && !!settlement.silent;
          if (settlement.kind === "wait") reason = settlement.reason;
          again = await this.#settler.step(run, settlement);
        });
      } catch (error) {
        reason = errorMessage(error);
        if (reason !== told) logFailure(log, "info", "cannot recover a migration yet", error, { vm });
        told = reason;
        if (isDefect(error)) pauseMs = DEFECT_MS;
      }
      if (!again) return;
      if (reason !== "" && reason !== told) log.info("cannot recover a migration yet", { vm, reason });
      run.doubt = told = reason;
      this.#reportStandstill(run, run.awaitsTarget ? reason : "");
      if (reason !== "") await this.#pause(pauseMs);
      await this.#follow(run);
    }
  }

  /** Only the settlement may resume such a guest, not OwedGuests. @param why empty if it is over */
  #reportStandstill({ record, hasStayed }: MigrationRun, why: string): void {
    const { health, owed, vms } = this.#o;
    const { vm } = record;
    const cause = `migration ${vm}`;
    const shouldRun = isLive(record) ? record.running : owed.of(vm, "start") !== undefined;
    if (why === "" || hasStayed || !shouldRun) return void health?.clear(cause);
    const state = isLive(record) ? "paused" : "off";
    health?.report(cause, {
      ...interruptionFault({ uuid: vm, name: vms.nameOf(vm) }, state, "its migration", why),
      remedy:
        msg`Bring the target back. If you are sure that the VM does not run there, run [virtx vm register]`,
    });
  }

  async #pause(ms: number): Promise<void> {
    await delay(ms, this.#stopped.signal).catch(() => {}); // virtxd ends
  }

  #background(work: Promise<void>): void {
    const logged = work.catch((error) => {
      logFailure(this.#o.log, "error", "a migration was lost sight of", error);
    });
    inBackground(this.#work.add(logged));
  }

  async #faultPoint(step: string): Promise<void> {
    await this.#o.fault?.(`migrate.${step}`);
  }
}

/** Whether the VM is known to have stayed here, so that only the target remains to be asked. */
function hasFailed({ startedAt }: MigrationRecord, operations: readonly Operation[]): boolean {
  return operations.some(({ op, status, ts }) =>
    op === "VmMigrate" && status === "failed" && ts >= startedAt
  );
}
