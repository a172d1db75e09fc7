// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { operationsOf } from "../../domain_xml/parse.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { MigrationState, MigrationType, Runstate } from "../../model/enums.ts";
import { isAway, VirtxError } from "../../model/error.ts";
import { reportEffects } from "../operations/effect_reports.ts";
import type { VmAssociations } from "../associations/associations.ts";
import type { Effect } from "../../model/effect.ts";
import { messageAt, msg, safe } from "../../model/message.ts";
import {
  COLD_MIGRATION,
  type MigrationInfo,
  type MigrationVerdict,
  type Vmdef,
  type VmMigrateOptions,
} from "../../model/vm.ts";
import type { Clock } from "../../std/clock.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { Attachments } from "../attach/attachments.ts";
import type { Variables } from "../changes/variables.ts";
import type { IscsiLogins } from "../attach/iscsi_logins.ts";
import { carryStart } from "../guest/uptime.ts";
import { ACTIVE, type LocalVms } from "../local/local_vms.ts";
import { type OperationControl, unlessCancelled } from "../operations/operation_handle.ts";
import { readable } from "../local/readable.ts";
import type { BegunMigration } from "../interfaces/use_cases.ts";
import type { VmWork } from "../changes/work.ts";
import type { CloneBases } from "../ownership/clone_bases.ts";
import { beginCopies, localDisksIn } from "./disk_copies.ts";
import type { Migrations } from "./migrations.ts";
import type { MigrationPlanner } from "./migration_planner.ts";
import { lastMigration, remainder } from "./migration_progress.ts";
import { formerPathsIn } from "../../domain_xml/former_paths.ts";
import type { Streams } from "../streams/streams.ts";
import type { VmQueue } from "../queue/queue.ts";
import { COPIES } from "../queue/rules.ts";

/** Dependencies of {@link MigrationUseCases}. */
export interface MigrationUseCasesOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly inventory: Inventory;
  readonly storage: Pick<Storage, "arriving" | "disks" | "pools" | "trash">;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly planner: MigrationPlanner;
  readonly migrations: Migrations;
  readonly variables: Variables;
  readonly attachments: Pick<Attachments, "leave">;
  readonly cloneBases: Pick<CloneBases, "requireNone">;
  readonly iscsiLogins: Pick<IscsiLogins, "forHost">;
  readonly queue: Pick<VmQueue, "has">;
  readonly associations: Pick<VmAssociations, "effectsOf">;
  readonly streams: Pick<Streams, "interrupt">;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The use cases of migrations away from this host: checks, starts and follows them. {@link Migrations}
 * carries them out.
 */
export class MigrationUseCases {
  readonly #o: MigrationUseCasesOptions;
  /** VMs whose migration is just being recorded. */
  readonly #beginning = new Set<string>();

  constructor(options: MigrationUseCasesOptions) {
    this.#o = options;
  }

  /** Whether the VM is migrating or about to, so that its guest may come to run elsewhere. */
  isLeaving(vm: string): boolean {
    return this.#beginning.has(vm) || this.#o.migrations.isUnderWay(vm);
  }

  /** See VmUseCases.migrate. */
  async migrate(
    uuid: string,
    options: VmMigrateOptions,
    control?: OperationControl,
  ): Promise<BegunMigration> {
    const { monitor, vms, work, planner, migrations, variables, attachments, queue, clock } = this.#o;
    work.requireFree(uuid, "migrate", vms.what(uuid, "migrate"));
    const kind = await this.#mayInterrupt(uuid, options) ? "migrate" : "disk-change";
    return await work.onStorage(uuid, "migrate", async () => {
      const domain = await vms.require(uuid, "migrate", migratable(options));
      const { def } = readable(domain, "migrate");
      const { name } = def;
      await attachments.leave(domain, options.migration_type === MigrationType.live);
      const verb = msg`migrate VM "${name}"`;
      const {
        target,
        dataAddress,
        unlocked,
        autostart,
        initiator,
        copied,
        transport,
        loss,
        shortage,
        flattening,
      } = await planner
        .plan(uuid, domain.xml, options, verb);
      const effects = await this.#effects(uuid, def, target);
      // The originals of copied disks go to the trash.
      if (copied.length > 0) await this.#o.cloneBases.requireNone(domain, "migrate");
      await carryStart(this.#o.hypervisor, domain)
        .catch(unlessDefect(this.#o.log, "cannot record when a guest was started", { vm: uuid }));
      const copies = await beginCopies(this.#o.storage, uuid, copied);
      unlessCancelled(control, msg`Cannot ${verb}`);
      // The VM may have changed while other hosts were asked.
      const now = await vms.require(uuid, "migrate", migratable(options));
      await vms.endCrashed(now);
      if (queue.has(uuid, "kill")) {
        throw new VirtxError("conflict", msg`Cannot ${verb}: it is being powered off`);
      }
      if (options.migration_type === MigrationType.cold) await variables.share(uuid);
      // Without a rewrite, libvirt would send the former paths of adopted disks.
      const translation = formerPathsIn(domain.xml).length > 0 ? (xml: string) => xml : undefined;
      await this.#o.streams.interrupt(uuid);
      this.#beginning.add(uuid);
      try {
        await migrations.begin({
          vm: uuid,
          source: monitor.uuid,
          target,
          running: now.runstate === Runstate.running,
          held: unlocked,
          startedAt: clock(),
          ...transport,
          ...copies && { copies },
        }, {
          autostart,
          dataAddress,
          rewrite: initiator === undefined ? translation : this.#o.iscsiLogins.forHost(initiator),
        });
      } finally {
        this.#beginning.delete(uuid);
      }
      if (shortage !== undefined) control?.warn(msg`its new host may run out of memory (${safe(shortage)})`);
      if (flattening !== undefined) control?.warn(flattening);
      if (loss !== undefined) {
        control?.warn(loss);
        this.#o.log.warn("a VM migrates to an older libvirt", { vm: uuid, target, loss });
      }
      const ended = this.attend(uuid, control).then((arrival) => {
        reportEffects(effects);
        return arrival;
      });
      ended.catch(() => {}); // its outcome is recorded, even if nobody awaits it
      return { ended };
    }, { kind, signal: control?.signal });
  }

  /**
   * A backup is not given up for a migration that no host would take. A libvirt that is busy may not tell.
   * @throws VirtxError why no host can take it, since the end of the backup would not change that
   */
  async #mayInterrupt(uuid: string, options: VmMigrateOptions): Promise<boolean> {
    const { queue, planner, vms } = this.#o;
    if (!queue.has(uuid, ...COPIES)) return true;
    const verdicts = await this.targets(uuid, options)
      .catch((error) => isAway(error) ? undefined : Promise.reject(error));
    if (verdicts === undefined || verdicts.some(({ fits }) => fits)) return true;
    const refusal = planner.refusal(vms.what(uuid, "migrate"), verdicts, options);
    if (isAway(refusal)) return false; // the host may be back when the backup has ended
    throw refusal;
  }

  /** Follows a migration to its end, and aborts it if its operation is cancelled. */
  async attend(vm: string, control: OperationControl | undefined): Promise<{ readonly host: string }> {
    const { migrations, vms, log } = this.#o;
    const migration = migrations.ended(vm);
    const name = vms.nameOf(vm);
    // If it cannot be aborted, the end of the migration tells why.
    const abort = () =>
      void migrations.abort(vm).catch(unlessDefect(log, "cannot abort a migration", { vm }));
    control?.follow(() => {
      const progress = remainder(migrations.info(vm));
      return progress && { ...progress, ...migrations.waitOf(vm) };
    });
    control?.signal.addEventListener("abort", abort, { once: true });
    if (control?.signal.aborted) abort();
    const end = await migration;
    const { state, target } = end;
    if (state === MigrationState.completed) return { host: target };
    const kind = state === MigrationState.cancelled ? "cancelled" : "refused";
    const cannot = msg`Cannot migrate VM "${name}"`;
    const reason = messageAt(end, "reason");
    throw new VirtxError(kind, msg`${cannot}: ${reason.without(`${cannot.text}: `)}`);
  }

  /** See VmUseCases.migrationTargets. */
  async targets(
    uuid: string,
    options: VmMigrateOptions,
    { isDryRun }: Mode = {},
  ): Promise<readonly MigrationVerdict[]> {
    const { vms, work, planner } = this.#o;
    if (isDryRun) work.requireFree(uuid, "migrate", vms.what(uuid, "migrate"));
    const domain = await vms.require(uuid, "migrate", migratable(options));
    const { def } = readable(domain, "migrate");
    await work.requireStorage(vms.what(uuid, "migrate"));
    await this.#o.attachments.leave(domain, options.migration_type === MigrationType.live, DRY_RUN);
    const verdicts = await planner.verdicts(uuid, domain.xml, options);
    const [best] = verdicts;
    if (best?.fits && options.copy_disks && localDisksIn(this.#o.storage, domain.xml).length > 0) {
      await this.#o.cloneBases.requireNone(domain, "migrate");
    }
    if (isDryRun && best?.fits) await this.#effects(uuid, def, best.host);
    return verdicts;
  }

  /** Jobs, replication and teams may select VMs by their host. */
  #effects(uuid: string, def: Vmdef, target: string): Promise<readonly Effect[]> {
    return this.#o.associations.effectsOf({ uuid, before: def, after: def, target });
  }

  /** Which hosts could take a VM if it were off, the best one first. The VM may still run. */
  async coldTargets(
    uuid: string,
    options: Pick<VmMigrateOptions, "ignore_memory" | "copy_disks">,
  ): Promise<readonly MigrationVerdict[]> {
    const { vms, work, planner } = this.#o;
    const domain = await vms.require(uuid, "migrate", [...ACTIVE, ...OFF]);
    readable(domain, "migrate");
    await work.requireStorage(vms.what(uuid, "migrate"));
    return await planner.verdicts(uuid, domain.xml, { ...COLD_MIGRATION, ...options });
  }

  async info(uuid: string): Promise<MigrationInfo> {
    const { hypervisor, monitor, inventory, vms, migrations } = this.#o;
    const verb = "get the migration of";
    const domain = vms.find(uuid, verb);
    const known = migrations.info(uuid);
    if (known !== undefined) return known;
    const xml = domain.xml ?? await vms.askDefinition(uuid, verb);
    const record = operationsOf(xml).find(({ op }) => op === "VmMigrate");
    const arrived = record && record.status !== "failed" && ACTIVE.includes(domain.runstate);
    const job = arrived ? await hypervisor.migrations.completed(uuid) : undefined;
    const isLeaving = (host: string) => inventory.claimsOf(host).get(uuid)?.runstate === Runstate.migrating;
    return lastMigration(record, { here: monitor.uuid, job, isLeaving });
  }

  async abort(uuid: string, mode?: Mode): Promise<void> {
    this.#o.vms.find(uuid, "abort the migration of");
    await this.#o.migrations.abort(uuid, mode);
  }
}

function migratable({ migration_type }: VmMigrateOptions): readonly Runstate[] {
  return migration_type === MigrationType.live ? [Runstate.running, Runstate.paused] : OFF;
}
