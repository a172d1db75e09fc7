// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { logFailure } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { ClusterPlatform } from "../host/cluster_platform.ts";
import type { Equipment } from "../host/equipment.ts";
import type { HostMonitor } from "../host/monitor.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { DRY_RUN, type Mode } from "../model/dry_run.ts";
import type { BaseRecords } from "../registry/base_record.ts";
import type { HaRecords } from "../registry/ha_records.ts";
import type { HostRecords } from "../registry/host_record.ts";
import type { HostSettingsRecords } from "../registry/host_settings.ts";
import type { Journal } from "../registry/journal.ts";
import type { LunRecords } from "../registry/lun_record.ts";
import type { MigrationInfo } from "../model/vm.ts";
import type { MigrationRecords } from "../registry/migration_record.ts";
import type { DiskRecords, VmRecords } from "../registry/ownership.ts";
import type { Registry } from "../registry/registry.ts";
import type { SignsOfLife } from "../registry/signs_of_life.ts";
import type { SecretDefinitions } from "../registry/secret_definitions.ts";
import type { Clock } from "../std/clock.ts";
import type { FaultHook } from "../std/fault.ts";
import { KeyedMutex } from "../std/mutex.ts";
import type { Storage } from "../storage/storage.ts";
import { Changes } from "./changes/changes.ts";
import { Creations } from "./changes/creations.ts";
import { DefinitionChecker } from "./changes/definition_check.ts";
import { Imports } from "./changes/imports.ts";
import { Settlement } from "./changes/settlement.ts";
import { SharedDefinitions } from "./changes/shared_definitions.ts";
import { Updates } from "./changes/updates.ts";
import { Variables } from "./changes/variables.ts";
import { BackupRuns } from "./local/backup_runs.ts";
import { DiskCare } from "./disk_care.ts";
import { GuestAddresses } from "./guest/addresses.ts";
import { Agents } from "./guest/agents.ts";
import type { DumpPlace } from "./guest/core_dump.ts";
import { Guests } from "./guest/guests.ts";
import { PendingChanges } from "./local/pending_changes.ts";
import { IscsiLogins } from "./guest/iscsi_logins.ts";
import { PowerOffs } from "./guest/power_off.ts";
import { Rescans } from "./guest/rescans.ts";
import { DesiredStates } from "./guest/desired_states.ts";
import { Restarts } from "./restarts.ts";
import { GuestLeases } from "./leases/guest_leases.ts";
import { LocalVms } from "./local/local_vms.ts";
import { GuestVolumes } from "./luns/guest_volumes.ts";
import { LunFences } from "./luns/lun_fences.ts";
import { LunHosts } from "./luns/lun_hosts.ts";
import { LunService } from "./luns/lun_service.ts";
import { LunWipes } from "./luns/lun_wipes.ts";
import { VolumePoolService } from "./luns/volume_pool_service.ts";
import { MigrationUseCases } from "./migration/migration_use_cases.ts";
import { Migrations } from "./migration/migrations.ts";
import type { MigrationPeers } from "./interfaces/migration_peers.ts";
import { MigrationPlanner } from "./migration/migration_planner.ts";
import { MigrationTarget } from "./migration/migration_target.ts";
import { TargetRanking } from "./migration/target_ranking.ts";
import { outcomeAfterRestart } from "./operations/outcome_after_restart.ts";
import { InterruptedOperations } from "./interrupted_operations.ts";
import type { OperationControl } from "./operations/operation_handle.ts";
import type { TrackedOperation } from "./operations/operation_record.ts";
import { OperationLog } from "./operations/operation_log.ts";
import { DiskClaims } from "./ownership/claims.ts";
import { DiskOwners } from "./ownership/disk_owners.ts";
import { CloneBases } from "./ownership/clone_bases.ts";
import { DiskUsers } from "./ownership/disk_users.ts";
import { KnownDevices } from "./ownership/known_devices.ts";
import { UndefinedDisks } from "./ownership/undefined_disks.ts";
import type { LastOwners } from "./ownership/last_owners.ts";
import { LinkedClones } from "./ownership/linked_clones.ts";
import { LunGuests } from "./ownership/lun_guests.ts";
import { LiveDisks } from "./ownership/live_disks.ts";
import { LocalDisks } from "./ownership/local_disks.ts";
import { disksOf, RegisteredDisks } from "./ownership/registered_disks.ts";
import { recordedHost } from "./ownership/recorded_host.ts";
import { RegisteredVms } from "./ownership/registered_vms.ts";
import { Registration } from "./registration.ts";
import { RegistrySync } from "./ownership/registry_sync.ts";
import { VmHolders } from "./ownership/vm_holders.ts";
import { VmTurns } from "./local/turns.ts";
import type { LunUseCases, MigrationTargetUseCases, VmChecks, VmUseCases } from "./interfaces/use_cases.ts";
import { VmDetails } from "./vm_details.ts";
import { VmWork } from "./changes/work.ts";

/** Dependencies of {@link VmService}. `fault` is called at each named step of a change. */
export interface VmServiceOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly equipment: Equipment;
  readonly platform: ClusterPlatform;
  readonly inventory: Inventory;
  readonly storage: Storage;
  readonly registry: Registry;
  readonly journal: Journal;
  readonly secrets: SecretDefinitions;
  readonly trashSecrets: SecretDefinitions;
  readonly diskRecords: DiskRecords;
  readonly lastOwners?: LastOwners | undefined;
  readonly vmRecords: VmRecords;
  readonly hostRecords: Pick<HostRecords, "read">;
  readonly hostSettings: HostSettingsRecords;
  readonly baseRecords: BaseRecords;
  readonly lunRecords: LunRecords;
  readonly haRecords?: HaRecords | undefined;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
  readonly signs: SignsOfLife;
  readonly migrations: MigrationRecords;
  readonly peers: MigrationPeers;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
  readonly fault?: FaultHook | undefined;
}

/** How long an operation waits for earlier ones on the same VM. */
const TURN_TIMEOUT_MS = 60_000;

/**
 * The use cases for the VMs of this host. This class only constructs the parts that carry them out, which
 * share one lock per VM: operations on one VM run one after the other, except for a forced power-off, which
 * waits for nothing.
 */
export class VmService implements VmUseCases, MigrationTargetUseCases, AsyncDisposable {
  readonly luns: LunUseCases;
  /** For high availability. */
  readonly restarts: Restarts;
  readonly disks: DiskCare;
  readonly #backupRuns = new BackupRuns();
  readonly #desired: DesiredStates;
  readonly volumePools: VolumePoolService;
  readonly #o: VmServiceOptions;
  readonly #guestVolumes: GuestVolumes;
  readonly #wipes: LunWipes;
  readonly #localDisks: DiskUsers;
  readonly #locks = new KeyedMutex();
  readonly #vms: LocalVms;
  readonly #details: VmDetails;
  readonly #work: VmWork;
  readonly #settlement: Settlement;
  readonly #owners: DiskOwners;
  readonly #registrySync: RegistrySync;
  readonly #clones: LinkedClones;
  readonly #cloneBases: CloneBases;
  readonly #lunGuests: LunGuests;
  readonly #liveDisks: LiveDisks;
  readonly #interrupted: InterruptedOperations;
  readonly #creations: Creations;
  readonly #updates: Updates;
  readonly #guests: Guests;
  readonly #rescans: Rescans;
  readonly #agents: Agents;
  readonly #addresses: GuestAddresses;
  readonly #registration: Registration;
  readonly #migrations: Migrations;
  readonly #migrationUseCases: MigrationUseCases;
  readonly #target: MigrationTarget;

  constructor(options: VmServiceOptions) {
    this.#o = options;
    const { monitor, inventory, registry, diskRecords, vmRecords, baseRecords } = options;
    const locks = this.#locks;
    const locked = (vm: string, task: () => Promise<void>) => locks.run(vm, task);
    const isMigrating = (vm: string) => this.#migrations.isUnderWay(vm);
    const vms = new LocalVms({ ...options, isLeaving: isMigrating });

    const names = {
      vmName: (vm: string) => vms.nameOf(vm),
      hostName: (uuid: string) => inventory.host(uuid)?.def.name ?? uuid,
    };
    const claims = new DiskClaims(monitor);
    const here = new LocalDisks(options);
    const localDisks = new DiskUsers({ ...options, sources: [here] });
    const clones = new LinkedClones(options);
    const diskUsers = new DiskUsers({
      ...options,
      sources: [
        here,
        new UndefinedDisks(options),
        ...[registry, registry.live].map((registry) =>
          new RegisteredDisks({ ...options, ...names, registry })
        ),
      ],
      clones,
    });
    const owners = new DiskOwners({ ...options, ...names, records: diskRecords, claims, diskUsers });
    const holders = new VmHolders({ ...options, ...names, records: vmRecords });
    const lunGuests = new LunGuests({ ...options, ...names });
    const cloneBases = new CloneBases({ ...options, ...names, records: baseRecords, clones, diskUsers });

    const shared = new SharedDefinitions({ ...options, ...names });
    const changes = new Changes({ ...options, shared, host: monitor.uuid, owners, holders });
    const settlement = new Settlement({
      ...options,
      changes,
      vms,
      locks,
      snapshots: (vm) => this.disks.settle(vm),
    });
    const turns = new VmTurns(locks, TURN_TIMEOUT_MS);
    const work = new VmWork({ ...options, vms, settlement, turns });
    const ofLuns = { ...options, ...names, host: monitor.uuid };
    const lunHosts = new LunHosts(ofLuns);
    const fences = new LunFences({ ...ofLuns, leases: options.storage.leases });
    const wipes = new LunWipes({ ...ofLuns, owners, fences });
    this.#localDisks = localDisks;
    this.#wipes = wipes;
    this.luns = new LunService({ ...ofLuns, fences, lunHosts, wipes, work });
    const desired = this.#desired = new DesiredStates({ ...options, vms });
    this.volumePools = new VolumePoolService({ ...options, owners, wipes, work });
    this.#guestVolumes = new GuestVolumes(options);
    const parts = {
      ...options,
      desired,
      guestVolumes: this.#guestVolumes,
      lunHosts,
      fences,
      wipes,
      iscsiLogins: new IscsiLogins({ ...options, ...names }),
      knownDevices: new KnownDevices({ ...options, ...names }),
      vms,
      work,
      settlement,
      changes,
      shared,
      claims,
      owners,
      holders,
      lunGuests,
      cloneBases,
      guestLeases: new GuestLeases({ ...options, vms, work }),
      pending: new PendingChanges(options),
      locks,
      locked,
      runs: this.#backupRuns,
      requireNoBackup: this.#backupRuns.requireNone,
    };
    this.disks = new DiskCare({ ...parts, turns });

    const operationLog = new OperationLog(options);
    const variables = new Variables(options);
    const migrations = new Migrations({ ...parts, records: options.migrations, operationLog, variables });
    const registrySync = new RegistrySync({
      ...parts,
      operationLog,
      isOpen: isMigrating,
      isLeftOver: (vm) => desired.isLeftOver(vm),
    });
    const powerOffs = new PowerOffs({
      ...options,
      nameOf: names.vmName,
      isLeaving: (vm) => this.#migrationUseCases.isLeaving(vm),
      cutOff: (vm, powerOff) => turns.cutOff(vm, powerOff),
      record: (vm, ts, failure) =>
        locked(vm, async () => {
          await operationLog.end("VmShutdown", vm, ts, failure);
          await registrySync.publish(vm);
        }),
    });
    const checker = new DefinitionChecker({ ...parts, diskUsers });
    const imports = new Imports({ ...parts, checker });

    this.#vms = vms;
    this.#work = work;
    this.#settlement = settlement;
    this.#owners = owners;
    this.#registrySync = registrySync;
    this.#clones = clones;
    this.#cloneBases = cloneBases;
    this.#lunGuests = lunGuests;
    this.#liveDisks = new LiveDisks(parts);
    this.#migrations = migrations;
    this.#details = new VmDetails({ ...parts, registeredVms: new RegisteredVms(options) });
    this.#interrupted = new InterruptedOperations({ ...parts, operationLog, registrySync });
    this.#creations = new Creations({ ...parts, checker, imports });
    this.#updates = new Updates({ ...parts, checker, variables });
    this.#guests = new Guests({
      ...parts,
      operationLog,
      registrySync,
      powerOffs,
      continuing: async (...args) => await (await this.disks.snapshots()).continuing(...args),
    });
    this.#rescans = new Rescans({ ...parts, registrySync });
    this.#agents = new Agents(parts);
    this.#addresses = new GuestAddresses({ ...options, agents: this.#agents });
    this.#registration = new Registration({ ...parts, migrations });
    const ranking = new TargetRanking({ ...options, departures: () => migrations.departures() });
    const planner = new MigrationPlanner({ ...parts, ranking });
    this.#migrationUseCases = new MigrationUseCases({ ...parts, planner, migrations, variables, powerOffs });
    this.restarts = new Restarts({
      ...parts,
      guests: this.#guests,
      registration: this.#registration,
      departures: migrations,
      planner,
      isInUse: (vm) =>
        locks.isLocked(vm) || powerOffs.isUnderWay(vm) || this.#migrationUseCases.isLeaving(vm),
    });
    this.#target = new MigrationTarget({ ...parts, localDisks, isLeaving: isMigrating });
  }

  /**
   * Settles what an earlier virtxd left half done: changes are undone or finished, open records of operations
   * closed, and forgotten seeds detached; migrations are resumed, and the registry is brought up to date.
   *
   * Call it once the monitor has started, before the first request. If the storage is missing then, call it
   * when the storage is back; until then nothing may be changed that needs the storage. It can be repeated if
   * it fails.
   */
  async recover(): Promise<void> {
    const { registry, journal, secrets, storage, log } = this.#o;
    await this.#guestVolumes.recover();
    await registry.sweep();
    await journal.sweep();
    await storage.workshop.sweep().catch((error) =>
      logFailure(log, "warn", "cannot remove unfinished files", error)
    );
    await this.#settlement.settleAll();
    await secrets.sweep(new Set(await this.openChanges()));
    await this.#wipes.recover();
    await this.volumePools.watch.start();
    await this.#migrations.recover();
    await this.#interrupted.close();
    await this.#liveDisks.start();
    await this.#registrySync.start();
    this.disks.look();
  }

  /**
   * To be called when the storage answers again: writes what could not be written meanwhile, and settles what
   * is half done.
   */
  storageReturned(): void {
    this.#registrySync.recheck();
    this.#settlement.retryLater();
  }

  /** How far the migration is that takes a VM from this host, if there is one. Does not ask libvirt. */
  migrationProgress(vm: string): MigrationInfo["progress"] | undefined {
    return this.#migrations.isUnderWay(vm) ? this.#migrations.info(vm)?.progress : undefined;
  }

  /** Whether a change or a migration of the VM is still open on this host. */
  async isOpen(vm: string): Promise<boolean> {
    return this.#migrations.isUnderWay(vm) ||
      (await this.#o.journal.list()).some((change) => change.vm === vm);
  }

  /** The ids of the changes that are still open on this host. */
  async openChanges(): Promise<readonly string[]> {
    return (await this.#o.journal.list()).map(({ id }) => id);
  }

  /** Finds out how an operation ended that a restart of virtxd interrupted. Call it after {@link recover}. */
  async resumeOperation(operation: TrackedOperation, control: OperationControl): Promise<unknown> {
    const { op, vm } = operation;
    this.#wipes.requireUninterrupted(vm);
    if (op !== "VmMigrate" || !this.#migrations.isUnderWay(vm)) {
      return outcomeAfterRestart(operation, this.#o.monitor.domain(vm));
    }
    control.begun();
    return await this.#migrationUseCases.attend(vm, control);
  }

  /** Refuses new operations, and waits for those that are running. */
  async [Symbol.asyncDispose](): Promise<void> {
    const ended = this.#work[Symbol.asyncDispose]();
    this.#wipes[Symbol.dispose]();
    this.volumePools.watch[Symbol.dispose]();
    this.#settlement[Symbol.dispose]();
    this.#interrupted[Symbol.dispose]();
    await ended;
    await this.#liveDisks[Symbol.asyncDispose]();
    await this.#registrySync[Symbol.asyncDispose]();
    await this.#migrations[Symbol.asyncDispose]();
  }

  /**
   * Which of these files a VM of any host has, so that they must stay: a description of the VM, by path.
   * @param except this VM does not count
   */
  async diskUsers(paths: readonly string[], except = ""): Promise<ReadonlyMap<string, string>> {
    return await this.#owners.users(paths, except, "any");
  }

  /** Which of these devices a VM of this host has, or this host wipes: a description of that, by path. */
  async deviceUsers(paths: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const wiped = await this.#o.storage.sameFiles(paths, this.#wipes.paths);
    const ofVolumes = await this.#guestVolumes.users(paths);
    const users = await this.#localDisks.users(paths, "", "any");
    return new Map([...wiped.map(({ path }) => [path, "a wipe"] as const), ...ofVolumes, ...users]);
  }

  /** Records which VM a disk belongs to. */
  get owners(): Pick<DiskOwners, "reclaim" | "release"> {
    return this.#owners;
  }

  /** See {@link DiskOwners.unrecorded}. */
  async unrecordedDisks(vm: string, paths: readonly string[]): Promise<readonly string[]> {
    return await this.#owners.unrecorded(vm, paths);
  }

  /**
   * Records disks as those of a VM of this host, unless it has lost them in the meantime.
   * @returns the disks that other VMs have, each with a description of its VM
   */
  async recordDisks(vm: string, paths: readonly string[]): Promise<ReadonlyMap<string, string>> {
    return await this.#locks.run(vm, async () => {
      const has = disksOf(this.#o.monitor.domain(vm)?.xml ?? "") ?? [];
      return await this.#owners.hold(vm, paths.filter((path) => has.includes(path)));
    });
  }

  /** See {@link LinkedClones.damages}. */
  async cloneDamages(images: readonly string[], since: number): Promise<readonly string[]> {
    return await this.#clones.damages(images, since);
  }

  /** See {@link CloneBases.tell}. */
  async tellBases(): Promise<void> {
    await this.#cloneBases.tell();
  }

  /** See {@link LunGuests.tell}. */
  async showLife(): Promise<void> {
    await this.#lunGuests.tell();
  }

  /**
   * Settles changes of the VM that stopped half-way, whether or not the VM exists.
   * @throws VirtxError why they cannot be settled yet
   */
  async settle(uuid: string): Promise<void> {
    const verb = "recover the interrupted change of";
    await this.#work.exclusively(uuid, verb, () => this.#settlement.settle(uuid, verb));
  }

  /** See dumpCore. Few hosts ever need the code, so it is loaded late. */
  async dump(uuid: string, place: DumpPlace, mode?: Mode): Promise<string> {
    const { dumpCore } = await import("./guest/core_dump.ts");
    return await dumpCore(
      { ...this.#o, guests: this.#guests, vms: this.#vms, work: this.#work },
      uuid,
      place,
      mode,
    );
  }

  /** See {@link Guests.recover}. */
  readonly recoverGuest: Guests["recover"] = (...args) => this.#guests.recover(...args);

  /** See {@link MigrationUseCases.coldTargets}. */
  readonly coldTargets: MigrationUseCases["coldTargets"] = (uuid) =>
    this.#migrationUseCases.coldTargets(uuid);

  /** See {@link Migrations.departures}. */
  readonly departures: Migrations["departures"] = () => this.#migrations.departures();

  /** See {@link Creations.redefine}. */
  readonly redefine: Creations["redefine"] = (...args) => this.#creations.redefine(...args);

  // The operations of the API, each with the part that carries it out. use_cases.ts describes them.

  readonly create: VmUseCases["create"] = (options, uuid = crypto.randomUUID(), ...others) =>
    this.#creations.create(options, uuid, ...others);
  readonly checkCreate: VmUseCases["checkCreate"] = (...args) => this.#creations.checkCreate(...args);
  readonly readOva: VmUseCases["readOva"] = async (path) =>
    await (await import("./changes/ova.ts")).readOva(this.#o.storage, path);
  readonly exportOva: VmUseCases["exportOva"] = (...args) => this.#creations.exportOva(...args);
  readonly import: VmUseCases["import"] = (...args) => this.#creations.import(...args);
  readonly checkImport: VmUseCases["checkImport"] = (...args) => this.#creations.checkImport(...args);
  readonly update: VmUseCases["update"] = (...args) => this.#updates.update(...args);
  readonly checkUpdate: VmUseCases["checkUpdate"] = (...args) => this.#updates.checkUpdate(...args);
  readonly modernize: VmUseCases["modernize"] = (...args) => this.#updates.modernize(...args);
  readonly delete: VmUseCases["delete"] = async (uuid, ...others) => {
    this.#backupRuns.requireNone(uuid, this.#vms.what(uuid, "delete"));
    const outcome = await this.#updates.delete(uuid, ...others);
    await this.#desired.deleted(uuid);
    return outcome;
  };
  readonly get: VmUseCases["get"] = (...args) => this.#details.get(...args);
  readonly named: VmUseCases["named"] = (...args) => this.#vms.withLibvirtName(...args);
  readonly recordedHost: VmUseCases["recordedHost"] = (...args) => recordedHost(this.#o, ...args);
  readonly register: VmUseCases["register"] = (...args) => this.#registration.register(...args);

  readonly boot: VmUseCases["boot"] = (uuid, ...others) =>
    this.#desired.start(uuid, () => this.#guests.boot(uuid, ...others));
  readonly shutdown: VmUseCases["shutdown"] = (uuid, options) =>
    this.#desired.stop(uuid, () => this.#guests.shutdown(uuid, options));
  readonly pause: VmUseCases["pause"] = (...args) => this.#guests.pause(...args);
  readonly resume: VmUseCases["resume"] = (...args) => this.#guests.resume(...args);
  readonly signal: VmUseCases["signal"] = (...args) => this.#guests.signal(...args);
  readonly addresses: VmUseCases["addresses"] = () => this.#addresses.list();
  readonly rescan: VmUseCases["rescan"] = (...args) => this.#rescans.rescan(...args);
  readonly guest: VmUseCases["guest"] = (...args) => this.#agents.info(...args);
  readonly askAgent: VmUseCases["askAgent"] = (...args) => this.#agents.run(...args);

  readonly migrate: VmUseCases["migrate"] = (...args) => this.#migrationUseCases.migrate(...args);
  readonly migrationTargets: VmUseCases["migrationTargets"] = (...args) =>
    this.#migrationUseCases.targets(...args);
  readonly migration: VmUseCases["migration"] = (...args) => this.#migrationUseCases.info(...args);
  readonly abortMigration: VmUseCases["abortMigration"] = (...args) => this.#migrationUseCases.abort(...args);

  readonly check: VmChecks = {
    boot: (...args) => this.#guests.checkBoot(...args),
    shutdown: (uuid, options) =>
      this.#desired.checkStop(uuid, () => this.#guests.checkShutdown(uuid, options)),
    pause: (uuid) => this.#guests.checkPause(uuid),
    resume: (uuid) => this.#guests.checkResume(uuid),
    signal: (...args) => this.#guests.checkSignal(...args),
    rescan: async (uuid) => void await this.#rescans.rescan(uuid, DRY_RUN),
    askAgent: (...args) => this.#agents.check(...args),
    delete: async (uuid, ...others) => {
      this.#backupRuns.requireNone(uuid, this.#vms.what(uuid, "delete"));
      return await this.#updates.checkDelete(uuid, ...others);
    },
    register: (uuid) => this.#registration.check(uuid),
    exportOva: (uuid, path) => this.#creations.exportOva(uuid, path, undefined, DRY_RUN),
    abortMigration: (uuid) => this.#migrationUseCases.abort(uuid, DRY_RUN),
  };

  readonly checkTarget: MigrationTargetUseCases["checkTarget"] = (...args) => this.#target.check(...args);
  readonly lookAt: MigrationTargetUseCases["lookAt"] = (...args) => this.#target.look(...args);
  readonly resumeArrived: MigrationTargetUseCases["resumeArrived"] = (uuid) =>
    this.#work.exclusively(uuid, "resume", () => this.#target.resume(uuid));
  readonly discardLeftover: MigrationTargetUseCases["discardLeftover"] = (uuid) =>
    this.#work.exclusively(uuid, "discard", () => this.#target.discard(uuid));
  readonly arrivingDisks: MigrationTargetUseCases["arrivingDisks"] = (uuid, step) =>
    this.#work.exclusively(uuid, `${step} the disks of`, () => this.#target.copies(uuid, step));
}
