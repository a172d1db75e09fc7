// SPDX-License-Identifier: GPL-2.0-or-later
import { onStorage } from "../../../posix/storage_error.ts";
import { PartialBackups } from "./partial_backups.ts";
import { unlessDefect } from "../../../diagnostics/defect.ts";
import type { Health } from "../../../diagnostics/health.ts";
import { readMark } from "../../../domain_xml/marks.ts";
import { backupRuleOf, intervalOf } from "../../../model/storage/backup.ts";
import { isDrill } from "../../../model/storage/drill.ts";
import type { CustomField } from "../../../model/vm.ts";
import { joined, type MessageLike, msg } from "../../../model/message.ts";
import { vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { once } from "../../../std/once.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import { findBitmaps } from "../../../vm/changes/bitmap_removal.ts";
import type { VmHooks } from "../../../vm/interfaces/hooks.ts";
import type { BackupsOptions } from "./backups.ts";
import type { DrillsOptions } from "./drills.ts";
import { jobDrills } from "./job_drills.ts";
import type { BackupObjects } from "./objects.ts";
import type { BackupPlan, CheckRule, PlanStatus, Track } from "./plans.ts";
import type { CheckSchedule } from "./check_schedule.ts";
import { BackupSchedule } from "./schedule.ts";
import { findSkippedDisks, type SkippedDisks, type SkippedDisksOptions } from "./skipped_disks.ts";
import type { BackupServices } from "./targets.ts";
import type { LazyBackups } from "./use_cases.ts";
import type { VmAssociations } from "../../../vm/associations/associations.ts";
import { COPIES } from "../../../vm/queue/rules.ts";

type BackupServiceOptions = Omit<BackupsOptions & DrillsOptions, "store" | "images"> & SkippedDisksOptions & {
  readonly storage: Pick<Storage, "backupAlerts" | "restoreAlerts">;
  readonly backupServices: BackupServices;
  readonly associations: Pick<VmAssociations, "lacking">;
  readonly health?: Health | undefined;
  /** The directory for the sockets of qemu-nbd. */
  readonly sockets: string;
};

/** Backups on this host: runs their periodic work, and loads each part when it is first needed. */
export class BackupService implements LazyBackups {
  readonly #o: BackupServiceOptions;
  #hasScheduled = false;
  #hadTargets = false;
  #hadLosses = false;
  readonly #partial: PartialBackups;
  #planner: BackupSchedule | undefined;
  #checker: CheckSchedule | undefined;
  /** Undefined until a part has been loaded. */
  #store: BackupsOptions["store"] | undefined;

  /** Runs {@link backUp} ahead of its time. It does nothing until the daemon has started. */
  wake: () => void = () => {};

  constructor(options: BackupServiceOptions) {
    this.#o = options;
    this.#partial = new PartialBackups({
      domains: () => options.monitor.domains(),
      latestManifest: async (vm) => await (await this.backups()).latestManifest(vm),
      health: options.health,
    });
  }

  get objects(): BackupObjects {
    return this.#o.backupServices;
  }

  get trash(): Pick<Storage["trash"], "list"> {
    return this.#o.storage.trash;
  }

  get pools(): Pick<Storage["pools"], "takenFor" | "forBackups"> {
    return this.#o.storage.pools;
  }

  /** The options with the store. */
  readonly parts = once(async () => {
    this.#store = await this.#o.storage.backups();
    const { Images } = await import("../../../storage/nbd/images.ts");
    return { ...this.#o, store: this.#store, images: new Images(this.#o.sockets) };
  });
  readonly backups = once(async () => new (await import("./backups.ts")).Backups(await this.parts()));
  readonly offsite = once(async () => new (await import("./offsite.ts")).Offsite(await this.parts()));
  readonly drills = once(async () => new (await import("./drills.ts")).Drills(await this.parts()));
  readonly liveRestores = once(async () =>
    new (await import("./live_restores.ts")).LiveRestores(await this.parts())
  );
  readonly #gaps = once(async () => new (await import("./gaps.ts")).BackupGaps(await this.parts()));
  readonly #schedule = once(async () => {
    const { BackupSchedule } = await import("./schedule.ts");
    const { store, queue, backupServices: { slots }, work: { closing }, clock, log, health } = await this
      .parts();
    const backups = await this.backups();
    const { offsite } = this;
    return new BackupSchedule({ backups, store, queue, slots, offsite, closing, clock, log, health });
  });
  readonly #checks = once(async () => {
    const { CheckSchedule } = await import("./check_schedule.ts");
    const { store, work: { closing }, clock, log, health } = await this.parts();
    return new CheckSchedule({ backups: await this.backups(), store, closing, clock, log, health });
  });

  /** Has the core end the restore drills and backups that a crash has interrupted. */
  registerRecovery(hooks: VmHooks): void {
    const { work, queue } = this.#o;
    hooks.recoverySteps.push({ name: "restore drills", recover: () => this.endDrills(), isOptional: true });
    hooks.streamSources.set("backup", {
      verify: async (stream, signal) => await (await this.liveRestores()).verify(stream, signal),
    });
    hooks.diskCleanups.push({
      isNeeded: (xml) => readMark(xml, "backup") !== undefined,
      needsOtherPools: true,
      run: async (vm) => {
        const backups = await this.backups();
        await work.onStorage(
          vm,
          "end the backup of",
          async () => queue.has(vm, ...COPIES) || await backups.close(vm),
        );
      },
    });
  }

  /** Makes the backups that are due. */
  async backUp(track: Track): Promise<void> {
    const { backupServices, inventory, monitor, work } = this.#o;
    const jobs = backupServices.backupJobs.cached;
    const plans: BackupPlan[] = Array.from(this.#rules(backupRuleOf) ?? [], ([vm, rule]) => ({ vm, rule }));
    for (const rule of jobs.values()) {
      plans.push(...vmsOfJob(inventory, rule, monitor.uuid).map(({ uuid }) => ({ vm: uuid, rule })));
    }
    if (plans.length + jobs.size > 0) this.#planner ??= await this.#schedule();
    if (!work.isClosing) await this.#planner?.runDue(plans, track);
  }

  /**
   * Reports the backups that do not happen. It is apart from {@link backUp}, which may be what hangs.
   * @param isUnsure whether the inventory may lack the VMs of other hosts
   */
  async reportBackupGaps(isUnsure = false): Promise<void> {
    this.#hadLosses ||= this.#o.associations.lacking("backup-job").size > 0;
    if (this.#planner === undefined && this.#checker === undefined && !this.#hadLosses) return;
    const gaps = await this.#gaps();
    gaps.reportLate(this.backupPlans, [...this.#planner?.lateFolds() ?? [], ...this.#checker?.late() ?? []]);
    await gaps.reportUncovered(this.#o.backupServices.backupJobs.cached.values(), isUnsure);
  }

  /** Reports this host's VMs whose latest backup lacks a file. */
  async reportPartialBackups(): Promise<void> {
    await onStorage(msg`Cannot look for partial backups`, () => this.#partial.report());
  }

  skippedDisks(): Promise<readonly SkippedDisks[]> {
    return findSkippedDisks(this.#o);
  }

  /** The state of this host's scheduled backups. */
  get backupPlans(): Iterable<PlanStatus> {
    return this.#planner?.status ?? [];
  }

  /** Checks and prunes the off-site targets that are due. */
  async maintainTargets(track: Track): Promise<void> {
    const { backupServices, work } = this.#o;
    this.#hadTargets ||= backupServices.backupTargets.cached.size > 0;
    if (this.#hadTargets && !work.isClosing) {
      await work.awaited((await this.offsite()).targets.maintain(track));
    }
  }

  /** Verifies and tests the backups that are due. @param pulled the rules of VMs that are held as a vault */
  async verifyBackups(
    track: Track,
    pulled?: (field: "verify" | "test") => ReadonlyMap<string, CheckRule> | undefined,
  ): Promise<void> {
    const [verified, tested] = (["verify", "test"] as const).map((field) =>
      this.#rules<CheckRule>((custom) => {
        const everyMs = intervalOf(custom, field);
        return everyMs === undefined ? undefined : { everyMs };
      }, [...pulled?.(field) ?? [], ...field === "test" ? this.#jobDrills() : []])
    );
    if (verified === undefined && tested === undefined) return;
    const checker = this.#checker ??= await this.#checks();
    await Promise.all([
      verified && checker.verify(verified, track),
      tested && checker.test(tested, track, this.drills),
    ]);
  }

  #jobDrills(): ReadonlyMap<string, CheckRule> {
    const { backupServices, inventory, monitor } = this.#o;
    return jobDrills(
      backupServices.backupJobs.cached.values(),
      (job) => vmsOfJob(inventory, job, monitor.uuid),
    );
  }

  /** Looks for missing files in the older backups of the VMs that have just been backed up or verified. */
  async reviewOlderBackups(): Promise<void> {
    if (!this.#o.work.isClosing) await this.#store?.reviewRest();
  }

  /** Removes the bitmaps that no backup or replica needs from the disks of this host's VMs. */
  async sweepBitmaps(): Promise<void> {
    if (this.#store || await this.#hasBitmaps()) await (await this.backups()).tracking.sweep();
  }

  /** So that a host without backups never loads their code. */
  async #hasBitmaps(): Promise<boolean> {
    const { monitor, log } = this.#o;
    for (const { uuid, xml } of [...monitor.domains()]) {
      if (!xml?.includes("qcow2")) continue;
      const holder = { uuid, xml, live: undefined, backups: [] };
      const found = await onStorage(
        msg`Cannot read its bitmaps`,
        () => findBitmaps(this.#o, holder, () => true),
      )
        .catch(unlessDefect(log, "cannot read the bitmaps of a VM", { vm: uuid }));
      if (found?.length) return true;
    }
    return false;
  }

  /** Ends the guests of restore drills that a crash has left. */
  async endDrills(): Promise<void> {
    for (const { uuid, persistent } of await this.#o.hypervisor.domains()) {
      if (isDrill(uuid) && !persistent) await (await this.drills()).end(uuid);
    }
  }

  /** Reports the damage that any host has found. */
  async reportDamagedBackups(health: Health): Promise<void> {
    const { storage } = this.#o;
    const { alerts, more, causes } = await storage.backupAlerts.read();
    const reasons: MessageLike[] = alerts.map(({ reason }) => reason);
    if (more > 0) reasons.push(msg`${more} more VMs have damaged backups; see [virtx backup list]`);
    if (reasons.length === 0) health.clear("damaged backups");
    else {
      health.report("damaged backups", {
        code: "backup_damaged",
        subject: "cluster",
        reason: joined(reasons, "; "),
        causes,
      });
    }
    for (const alert of alerts) await (await storage.backups()).reviewIfGone(alert);
  }

  /** Reports the backups that any host has found intact, but with a definition that would not restore. */
  async reportUnrestorableBackups(health: Health): Promise<void> {
    const { alerts, more, causes } = await this.#o.storage.restoreAlerts.read();
    const reasons = alerts.map(({ reason }) => reason);
    if (more > 0) reasons.push(`${more} more VMs have such backups; verify the backups to list them`);
    if (reasons.length === 0) return void health.clear("unrestorable backups");
    health.report("unrestorable backups", {
      code: "backup_unrestorable",
      subject: "cluster",
      reason: reasons.join("; "),
      causes,
    });
    for (const alert of alerts) await (await this.backups()).restorability.reviewIfGone(alert);
  }

  /** The rules of this host's VMs. Undefined if the schedule need not run. */
  #rules<Rule>(
    ruleOf: (custom: readonly CustomField[]) => Rule | undefined,
    others: Iterable<readonly [string, Rule]> = [],
  ): Map<string, Rule> | undefined {
    const rules = new Map<string, Rule>(others);
    for (const { uuid, summary } of this.#o.monitor.domains()) {
      const rule = ruleOf(summary.custom);
      if (rule !== undefined) rules.set(uuid, rule);
    }
    this.#hasScheduled ||= rules.size > 0;
    return this.#hasScheduled && !this.#o.work.isClosing ? rules : undefined;
  }
}
