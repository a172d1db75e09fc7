// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { isDefect, logFailure } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { DomainSummary } from "../domain_xml/mod.ts";
import { readMark } from "../domain_xml/marks.ts";
import { mayBeUnfinished } from "../domain_xml/copies/snapshots.ts";
import type { LocalDomain } from "../host/monitor.ts";
import { backupRuleOf, intervalOf } from "../model/storage/backup.ts";
import { isDrill } from "../model/storage/drill.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import type { CustomField } from "../model/vm.ts";
import type { Registry } from "../registry/registry.ts";
import { inBackground } from "../std/background.ts";
import { once } from "../std/once.ts";
import type { BackupsOptions } from "../features/backups/server/backups.ts";
import type { DrillsOptions } from "../features/backups/server/drills.ts";
import { type BackupPlan, type PlanStatus, type Track, vmsOfJob } from "../features/backups/server/plans.ts";
import type { BackupSchedule } from "../features/backups/server/schedule.ts";
import type { BackupServices } from "../features/backups/server/targets.ts";
import type { Changes } from "./changes/changes.ts";
import { thaw } from "./guest/freezes.ts";
import type { DiskUseCases } from "./interfaces/disk_use_cases.ts";
import type { SnapshotsOptions } from "./snapshots/snapshots.ts";
import type { DefinitionIndex } from "./ownership/definition_index.ts";
import type { Storage } from "../storage/host/storage.ts";

/** Dependencies of {@link DiskCare}. */
export type DiskCareOptions = SnapshotsOptions & Omit<BackupsOptions & DrillsOptions, "store"> & {
  readonly storage: Pick<Storage, "backupAlerts" | "backups" | "images">;
  readonly registry: Registry;
  readonly changes: Changes;
  readonly inventory: Inventory;
  readonly backupServices: BackupServices;
  readonly index: Pick<DefinitionIndex, "search">;
  readonly health?: Health | undefined;
};

/** How long after a failure unfinished work is tried again. A merge may take long before it fails. */
const RETRY_MS = 60_000;
/** These say nothing about the work: the VM is busy, or in another state for now. */
const PASSING: readonly string[] = ["cancelled", "vm_busy", "wrong_state", "shutting_down", "no_such_vm"];

/**
 * Loads the code for snapshots, backups and templates when it is needed. It also ends their work that a crash
 * has interrupted, here or on the host that had the VM.
 */
export class DiskCare implements DiskUseCases {
  readonly #o: DiskCareOptions;
  /** Definitions without such work. A summary stays the same object until its definition changes. */
  readonly #clean = new WeakSet<DomainSummary>();
  readonly #busy = new Set<string>();
  /** When the work on a VM has failed last, on the monotonic clock. */
  readonly #failed = new Map<string, number>();
  #hasScheduled = false;
  #hadTargets = false;
  #planner: BackupSchedule | undefined;

  constructor(options: DiskCareOptions) {
    this.#o = options;
  }

  readonly snapshots = once(async () => new (await import("./snapshots/snapshots.ts")).Snapshots(this.#o));
  readonly liveClones = once(async () => {
    const snapshots = await this.snapshots();
    return new (await import("./snapshots/live_clones.ts")).LiveClones({ ...this.#o, snapshots });
  });
  readonly templates = once(async () => new (await import("./changes/templates.ts")).Templates(this.#o));
  readonly space = once(async () => new (await import("./disk_space.ts")).DiskSpace(this.#o));
  readonly backups = once(async () =>
    new (await import("../features/backups/server/backups.ts")).Backups({
      ...this.#o,
      store: await this.#o.storage.backups(),
    })
  );
  readonly offsite = once(async () => {
    const store = await this.#o.storage.backups();
    return new (await import("../features/backups/server/offsite.ts")).Offsite({ ...this.#o, store });
  });
  readonly drills = once(async () =>
    new (await import("../features/backups/server/drills.ts")).Drills({
      ...this.#o,
      store: await this.#o.storage.backups(),
    })
  );
  readonly #gaps = once(async () =>
    new (await import("../features/backups/server/gaps.ts")).BackupGaps({
      ...this.#o,
      store: await this.#o.storage.backups(),
    })
  );
  readonly #schedule = once(async () => {
    const [backups, store] = [await this.backups(), await this.#o.storage.backups()];
    return new (await import("../features/backups/server/schedule.ts")).BackupSchedule({
      ...this.#o,
      backups,
      store,
      slots: this.#o.backupServices.slots,
      offsite: this.offsite,
    });
  });

  /** See Snapshots.settle. */
  async settle(uuid: string): Promise<void> {
    if (mayBeUnfinished(this.#o.monitor.domain(uuid)?.xml)) await (await this.snapshots()).settle(uuid);
  }

  /** Begins the work that is left on each VM, in the background. */
  look(): void {
    const { monitor, locks, runs, work, health } = this.#o;
    const open = new Set<string>();
    for (const domain of monitor.domains()) {
      const { uuid, xml, summary } = domain;
      if (xml === undefined || this.#clean.has(summary)) continue;
      if (
        !mayBeUnfinished(xml) && readMark(xml, "frozen") === undefined &&
        readMark(xml, "backup") === undefined
      ) {
        this.#clean.add(summary);
        continue;
      }
      open.add(uuid);
      const isDue = performance.now() - (this.#failed.get(uuid) ?? -Infinity) >= RETRY_MS;
      const isFree = !this.#busy.has(uuid) && !locks.isLocked(uuid) && !runs.has(uuid) && !work.isClosing;
      if (isDue && isFree) inBackground(work.awaited(this.#finish(domain)));
    }
    for (const vm of this.#failed.keys()) {
      if (!open.has(vm) && this.#failed.delete(vm)) health?.clear(`disks ${vm}`);
    }
  }

  /** Makes the backups that are due. */
  async backUp(track: Track): Promise<void> {
    const { backupServices, inventory, monitor, work } = this.#o, jobs = backupServices.backupJobs.cached;
    const plans: BackupPlan[] = Array.from(this.#rules(backupRuleOf) ?? [], ([vm, rule]) => ({ vm, rule }));
    for (const rule of jobs.values()) {
      plans.push(...vmsOfJob(inventory, rule, monitor.uuid).map(({ uuid }) => ({ vm: uuid, rule })));
    }
    if (plans.length + jobs.size > 0) this.#planner ??= await this.#schedule();
    if (!work.isClosing) await this.#planner?.look(plans, track);
  }

  /**
   * Reports the backups that do not happen. It is apart from {@link backUp}, which may be what hangs.
   * @param isUnsure whether the inventory may lack the VMs of other hosts
   */
  async reportBackupGaps(isUnsure = false): Promise<void> {
    if (this.#planner === undefined) return;
    const gaps = await this.#gaps();
    gaps.reportLate(this.#planner.status);
    await gaps.reportUncovered(this.#o.backupServices.backupJobs.cached.values(), isUnsure);
  }

  /** The state of this host's scheduled backups. */
  get backupPlans(): Iterable<PlanStatus> {
    return this.#planner?.status ?? [];
  }

  /** Checks and prunes the off-site targets that are due. */
  async maintainTargets(track: Track): Promise<void> {
    const { backupServices, work } = this.#o;
    this.#hadTargets ||= backupServices.backupTargets.cached.size > 0;
    if (this.#hadTargets && !work.isClosing) await work.awaited((await this.offsite()).targets.look(track));
  }

  /** Verifies and tests the backups that are due. */
  async verifyBackups(track: Track): Promise<void> {
    const [verified, tested] = (["verify", "test"] as const).map((field) =>
      this.#rules((custom) => {
        const everyMs = intervalOf(custom, field);
        return everyMs === undefined ? undefined : { everyMs };
      })
    );
    if (verified) await (await this.#schedule()).verify(verified, track);
    if (tested) await (await this.#schedule()).test(tested, track, this.drills);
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
    const { alerts, more } = await storage.backupAlerts.read();
    const reasons = alerts.map(({ reason }) => reason);
    if (more > 0) reasons.push(`${more} more VMs have damaged backups; see virtx backup list`);
    if (reasons.length === 0) health.clear("damaged backups");
    else {health.report("damaged backups", {
        code: "backup_damaged",
        subject: "cluster",
        reason: reasons.join("; "),
      });}
    for (const alert of alerts) await (await storage.backups()).reviewIfGone(alert);
  }

  /** The rules of this host's VMs. Undefined if the schedule need not run. */
  #rules<Rule>(ruleOf: (custom: readonly CustomField[]) => Rule | undefined): Map<string, Rule> | undefined {
    const rules = new Map<string, Rule>();
    for (const { uuid, summary } of this.#o.monitor.domains()) {
      const rule = ruleOf(summary.custom);
      if (rule !== undefined) rules.set(uuid, rule);
    }
    this.#hasScheduled ||= rules.size > 0;
    return this.#hasScheduled && !this.#o.work.isClosing ? rules : undefined;
  }

  async #finish({ uuid, xml }: LocalDomain): Promise<void> {
    const { vms, work, runs, health, log } = this.#o;
    this.#busy.add(uuid);
    try {
      if (readMark(xml, "frozen") !== undefined) {
        await work.exclusively(uuid, "thaw", () => thaw(this.#o, uuid));
      }
      if (readMark(xml, "backup") !== undefined) {
        const backups = await this.backups();
        await work.onStorage(
          uuid,
          "end the backup of",
          async () => runs.has(uuid) || await backups.close(uuid),
        );
      }
      if (mayBeUnfinished(xml)) await (await this.snapshots()).tidy(uuid);
      await vms.refresh(uuid);
    } catch (error) {
      if (isDefect(error)) throw error;
      if (error instanceof VirtxError && PASSING.includes(error.code)) return;
      this.#failed.set(uuid, performance.now());
      if (
        health?.report(`disks ${uuid}`, {
          code: "disk_work_stuck",
          subject: `vm:${uuid}`,
          reason: errorMessage(error),
        }) ?? true
      ) {
        logFailure(log, "warn", "cannot finish the work on the disks of a VM yet", error, { vm: uuid });
      }
    } finally {
      this.#busy.delete(uuid);
    }
  }
}
