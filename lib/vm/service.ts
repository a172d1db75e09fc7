// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { type Recoverable, recoverAll } from "../diagnostics/recoverable.ts";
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
import type { MigrationRecords } from "../registry/migration_record.ts";
import type { NameRecords } from "../registry/name_record.ts";
import type { DiskRecords, VmRecords } from "../registry/ownership.ts";
import type { Registry } from "../registry/registry.ts";
import type { SignsOfLife } from "../registry/signs_of_life.ts";
import type { SecretDefinitions } from "../registry/secret_definitions.ts";
import type { Clock } from "../std/clock.ts";
import type { FaultHook } from "../std/fault.ts";
import { methodsOf } from "../std/methods_of.ts";
import { KeyedMutex } from "../std/mutex.ts";
import type { Storage } from "../storage/host/storage.ts";
import { Attachments } from "./attach/attachments.ts";
import { PoolClients } from "./attach/pool_clients.ts";
import { Changes } from "./changes/changes.ts";
import { Creations } from "./changes/creations.ts";
import { DefinitionChecker } from "./changes/definition_check.ts";
import type { DeletedVmsOptions } from "./changes/deleted_vms.ts";
import { Imports } from "./changes/imports.ts";
import { Settlement } from "./changes/settlement.ts";
import { SharedDefinitions } from "./changes/shared_definitions.ts";
import { Updates } from "./changes/updates.ts";
import { Variables } from "./changes/variables.ts";
import { DiskRecovery } from "./disk_recovery.ts";
import { DiskServices } from "./disk_services.ts";
import { TpmMirror } from "./guest/tpm_mirror.ts";
import type { VmHooks } from "./interfaces/hooks.ts";
import { BackupRuns } from "./local/backup_runs.ts";
import { GuestAddresses } from "./guest/addresses.ts";
import { Agents } from "./guest/agents.ts";
import type { DumpPlace } from "./guest/core_dump.ts";
import { Guests } from "./guest/guests.ts";
import { PendingChanges } from "./local/pending_changes.ts";
import { IscsiLogins } from "./attach/iscsi_logins.ts";
import { PowerOffs } from "./guest/power_off.ts";
import { Rescans } from "./guest/rescans.ts";
import { DesiredStates } from "./guest/desired_states.ts";
import { NetworkPoolService } from "./network_pools.ts";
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
import { ArrivalGuard } from "./migration/arrival_guard.ts";
import { Rekeying } from "./migration/rekeying.ts";
import { MigrationPlanner } from "./migration/migration_planner.ts";
import { MigrationTarget } from "./migration/migration_target.ts";
import { TargetRanking } from "./migration/target_ranking.ts";
import { outcomeAfterRestart } from "./operations/outcome_after_restart.ts";
import { InterruptedOperations } from "./interrupted_operations.ts";
import type { WorkflowControl } from "./operations/operation_handle.ts";
import type { TrackedOperation } from "./operations/operation_record.ts";
import { OperationLog } from "./operations/operation_log.ts";
import { DiskClaims } from "./ownership/claims.ts";
import { DiskOwners } from "./ownership/disk_owners.ts";
import { CloneBases } from "./ownership/clone_bases.ts";
import { DefinitionIndex } from "./ownership/definition_index.ts";
import { DiskUsers } from "./ownership/disk_users.ts";
import { KnownDevices } from "./ownership/known_devices.ts";
import { UndefinedDisks } from "./ownership/undefined_disks.ts";
import type { LastOwners } from "./ownership/last_owners.ts";
import { LinkedClones } from "./ownership/linked_clones.ts";
import { LunGuests } from "./ownership/lun_guests.ts";
import { LiveDisks } from "./ownership/live_disks.ts";
import { LocalDisks } from "./ownership/local_disks.ts";
import { NameClaims } from "./ownership/name_claims.ts";
import { disksOf, RegisteredDisks } from "./ownership/registered_disks.ts";
import { recordedHost } from "./ownership/recorded_host.ts";
import { RegisteredVms } from "./ownership/registered_vms.ts";
import { Registration } from "./registration.ts";
import { RegistrySync } from "./ownership/registry_sync.ts";
import { VmHolders } from "./ownership/vm_holders.ts";
import { VmTurns } from "./local/turns.ts";
import type { LunUseCases, MigrationTargetUseCases, VmUseCases } from "./interfaces/use_cases.ts";
import { VmDetails } from "./vm_details.ts";
import { VmWork } from "./changes/work.ts";
import type { OtherHosts } from "./interfaces/other_hosts.ts";
import { isCheckpoint } from "./workflows/checkpoint.ts";
import { workflowHost } from "./workflows/this_host.ts";
import { Workflows } from "./workflows/workflows.ts";
import type { EndLog } from "./guest/end_log.ts";

/** Dependencies of {@link VmService}. `fault` is called at each named step of a change. */
export interface VmServiceOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly equipment: Equipment;
  readonly hooks: VmHooks;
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
  readonly nameRecords: NameRecords;
  readonly hostRecords: Pick<HostRecords, "read">;
  readonly hostSettings: HostSettingsRecords;
  readonly baseRecords: BaseRecords;
  readonly lunRecords: LunRecords;
  readonly haRecords?: HaRecords | undefined;
  readonly ends?: EndLog | undefined;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
  readonly signs: SignsOfLife;
  readonly migrations: MigrationRecords;
  /** For tests with a GnuTLS that renews its keys after fewer records. */
  readonly rekeyRecords?: number | undefined;
  readonly peers: MigrationPeers;
  /** Without it, no workflow starts a VM on another host. */
  readonly others?: OtherHosts | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly health?: Health | undefined;
  readonly fault?: FaultHook | undefined;
}

/** How long an operation waits for earlier ones on the same VM. */
const TURN_TIMEOUT_MS = 60_000;

/** What features build their own operations on VMs from. */
interface VmPrimitives {
  readonly vms: LocalVms;
  readonly work: VmWork;
  /** One lock per VM. */
  readonly locks: KeyedMutex;
  readonly runs: BackupRuns;
  readonly holders: VmHolders;
  readonly owners: DiskOwners;
  readonly shared: SharedDefinitions;
}

/** The use cases for the VMs of this host, and the parts that other services need. */
export interface VmService extends VmUseCases, MigrationTargetUseCases, AsyncDisposable {
  readonly luns: LunUseCases;
  readonly volumePools: VolumePoolService;
  readonly networkPools: NetworkPoolService;
  readonly restarts: Restarts;
  readonly disks: DiskServices;
  readonly diskRecovery: Pick<DiskRecovery, "resumeAll">;
  readonly primitives: VmPrimitives;
  readonly tpmMirror: TpmMirror;
  readonly owners: Pick<DiskOwners, "users" | "unrecorded">;
  readonly nameClaims: Pick<NameClaims, "sweep">;
  readonly cloneBases: Pick<CloneBases, "tell">;
  readonly index: DefinitionIndex;
  readonly lunGuests: Pick<LunGuests, "tell">;
  readonly guests: Pick<Guests, "recover" | "boot">;
  readonly migrations: Pick<Migrations, "departures" | "isUnderWay" | "info">;
  readonly coldTargets: MigrationUseCases["coldTargets"];
  readonly forTrash: Pick<
    DeletedVmsOptions,
    "settle" | "users" | "owners" | "damages" | "define" | "openChanges" | "storage" | "updates" | "context"
  >;
  /**
   * Settles what an earlier virtxd left half done. Call it once the monitor has started, before the first
   * request. If the storage is missing then, call it when the storage is back; until then nothing may be
   * changed that needs the storage. It can be repeated if it fails.
   */
  recover(): Promise<void>;
  /** Finds out how an operation ended that a restart of virtxd interrupted. Call it after {@link recover}. */
  resumeOperation(
    operation: TrackedOperation,
    control: WorkflowControl,
    checkpoint?: unknown,
  ): Promise<unknown>;
  /** Writes what could not be written while the storage was away, and settles what is half done. */
  storageReturned(): void;
  /** See {@link RegistrySync.signAgain}. */
  signAgain(): Promise<readonly string[]>;
  /** Whether a change or a migration of the VM is still open on this host. */
  isOpen(vm: string): Promise<boolean>;
  /** Which of these devices a VM of this host has, or this host wipes: a description of that, by path. */
  deviceUsers(paths: readonly string[]): Promise<ReadonlyMap<string, string>>;
  /**
   * Records disks as those of a VM of this host, unless it has lost them in the meantime.
   * @returns the disks that other VMs have, each with a description of its VM
   */
  recordDisks(vm: string, paths: readonly string[]): Promise<ReadonlyMap<string, string>>;
  /** See dumpCore. */
  dump(uuid: string, place: DumpPlace, mode?: Mode): Promise<string>;
}

/**
 * Wires the parts that carry out the use cases. They share one lock per VM: operations on one VM run one
 * after the other, except for a forced power-off, which waits for nothing. Disposing the result refuses new
 * operations, and waits for those that are running.
 */
export function createVmService(options: VmServiceOptions): VmService {
  const { monitor, inventory, registry, diskRecords, vmRecords, baseRecords } = options;
  const { journal, secrets, storage, log } = options;
  const locks = new KeyedMutex();
  const backupRuns = new BackupRuns();
  const locked = (vm: string, task: () => Promise<void>) => locks.run(vm, task);
  const isMigrating = (vm: string): boolean => migrations.isUnderWay(vm);
  const vms = new LocalVms({ ...options, isLeaving: isMigrating });

  const names = {
    vmName: (vm: string) => vms.nameOf(vm),
    hostName: (uuid: string) => inventory.host(uuid)?.def.name ?? uuid,
  };
  const claims = new DiskClaims(monitor);
  const here = new LocalDisks(options);
  const localDisks = new DiskUsers({ ...options, sources: [here] });
  const clones = new LinkedClones(options);
  const index = new DefinitionIndex({ ...options, clones });
  const diskUsers = new DiskUsers({
    ...options,
    sources: [
      here,
      new UndefinedDisks(options),
      new RegisteredDisks({ ...options, ...names, index }),
    ],
    clones: { bases: (images) => clones.bases(images, (image) => index.recallBases(image)) },
  });
  const owners = new DiskOwners({ ...options, ...names, records: diskRecords, claims, diskUsers });
  const holders = new VmHolders({ ...options, ...names, records: vmRecords });
  const lunGuests = new LunGuests({ ...options, ...names });
  const cloneBases = new CloneBases({ ...options, ...names, records: baseRecords, clones, diskUsers });

  const shared = new SharedDefinitions({ ...options, ...names });
  const nameClaims = new NameClaims({ ...options, host: monitor.uuid });
  const changes = new Changes({ ...options, shared, host: monitor.uuid, owners, holders, nameClaims });
  const settlement = new Settlement({
    ...options,
    changes,
    vms,
    locks,
    snapshots: (vm) => diskRecovery.settle(vm),
  });
  const turns = new VmTurns(locks, TURN_TIMEOUT_MS);
  const work = new VmWork({ ...options, vms, settlement, turns });
  const ofLuns = { ...options, ...names, host: monitor.uuid };
  const lunHosts = new LunHosts(ofLuns);
  const fences = new LunFences({ ...ofLuns, leases: options.storage.leases });
  const wipes = new LunWipes({ ...ofLuns, owners, fences, index });
  const luns = new LunService({ ...ofLuns, fences, lunHosts, wipes, work });
  const desired = new DesiredStates({ ...options, vms });
  const volumePools = new VolumePoolService({ ...options, owners, wipes, work });
  const guestVolumes = new GuestVolumes(options);
  const poolClients = new PoolClients(options);
  const networkPools = new NetworkPoolService({ ...options, owners, poolClients });
  const basics = {
    ...options,
    poolClients,
    desired,
    guestVolumes,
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
    index,
    guestLeases: new GuestLeases({ ...options, vms, work }),
    pending: new PendingChanges(options),
    locks,
    locked,
    runs: backupRuns,
    requireNoBackup: backupRuns.requireNone,
  };
  const rekeying = new Rekeying(options.rekeyRecords);
  const parts = { ...basics, attachments: new Attachments(basics), rekeying };
  const disks = new DiskServices({ ...parts, turns });
  const diskRecovery: DiskRecovery = new DiskRecovery({ ...parts, snapshots: disks.snapshots });

  const operationLog = new OperationLog(options);
  const variables = new Variables(options);
  const migrations = new Migrations({ ...parts, records: options.migrations, operationLog, variables });
  const registrySync = new RegistrySync({
    ...parts,
    operationLog,
    isOpen: isMigrating,
    isLocked: (vm) => locks.isLocked(vm),
    isLeftOver: (vm) => desired.isLeftOver(vm),
  });
  const powerOffs = new PowerOffs({
    ...options,
    nameOf: names.vmName,
    isLeaving: (vm) => migrationUseCases.isLeaving(vm),
    cutOff: (vm, powerOff) => turns.cutOff(vm, powerOff),
    record: (vm, ts, failure) =>
      locked(vm, async () => {
        await operationLog.end("VmShutdown", vm, ts, failure);
        await registrySync.publish(vm);
      }),
  });
  const checker = new DefinitionChecker({ ...parts, diskUsers, nameClaims });
  const imports = new Imports({ ...parts, checker });

  const liveDisks = new LiveDisks(parts);
  const details = new VmDetails({ ...parts, registeredVms: new RegisteredVms(options) });
  const interrupted = new InterruptedOperations({ ...parts, operationLog, registrySync });
  const creations = new Creations({ ...parts, checker, imports, liveClones: disks.liveClones });
  const updates = new Updates({ ...parts, checker, variables });
  const agents = new Agents(parts);
  const guests = new Guests({
    ...parts,
    agents,
    checker,
    operationLog,
    registrySync,
    powerOffs,
    continuing: async (...args) => await (await disks.snapshots()).continuing(...args),
  });
  const rescans = new Rescans({ ...parts, registrySync });
  const workflows = new Workflows(workflowHost({ ...parts, guests }));
  const addresses = new GuestAddresses({ ...options, agents: agents });
  const registration = new Registration({ ...parts, migrations });
  const ranking = new TargetRanking({ ...options, departures: () => migrations.departures() });
  const planner = new MigrationPlanner({ ...parts, ranking });
  const migrationUseCases: MigrationUseCases = new MigrationUseCases({
    ...parts,
    planner,
    migrations,
    variables,
    powerOffs,
  });
  const restarts = new Restarts({
    ...parts,
    guests,
    registration,
    departures: migrations,
    planner,
    isInUse: (vm) => locks.isLocked(vm) || powerOffs.isUnderWay(vm) || migrationUseCases.isLeaving(vm),
  });
  const target = new MigrationTarget({ ...parts, localDisks, isLeaving: isMigrating });
  const arrivalGuard = new ArrivalGuard(parts);

  const openChanges = async () => (await journal.list()).map(({ id }) => id);

  // Each part relies on those before it.
  const recovery = (): readonly Recoverable[] => [
    { name: "active volumes", recover: () => guestVolumes.recover() },
    { name: "registry files", recover: () => registry.sweep() },
    { name: "journal files", recover: () => journal.sweep() },
    { name: "expired uploads", recover: () => storage.images.uploads.sweep(), isOptional: true },
    ...options.hooks.recoverySteps,
    { name: "unfinished files", recover: () => storage.workshop.sweep(), isOptional: true },
    { name: "changes", recover: () => settlement.settleAll() },
    { name: "secrets of changes", recover: async () => await secrets.sweep(new Set(await openChanges())) },
    { name: "wipes", recover: () => wipes.recover() },
    { name: "LVM pools", recover: () => volumePools.watch.start() },
    { name: "guests of network pools", recover: () => poolClients.recover() },
    { name: "network pools", recover: () => networkPools.start() },
    { name: "migrations", recover: () => migrations.recover() },
    { name: "arriving guests", recover: () => arrivalGuard.start() },
    { name: "operations", recover: () => interrupted.close() },
    { name: "live disks", recover: () => liveDisks.start() },
    { name: "registry", recover: () => registrySync.start() },
    { name: "snapshots and backups", recover: () => diskRecovery.resumeAll() },
  ];

  return {
    luns,
    volumePools,
    networkPools,
    restarts,
    disks,
    diskRecovery,
    primitives: { vms, work, locks, runs: backupRuns, holders, owners, shared },
    tpmMirror: new TpmMirror(parts),
    owners,
    nameClaims,
    cloneBases,
    index,
    lunGuests,
    guests,
    workflows,
    migrations,
    forTrash: {
      owners,
      openChanges,
      storage,
      updates,
      context: (firmware) => monitor.context(firmware),
      users: (paths, except = "") => owners.users(paths, except, "any"),
      damages: clones.damages.bind(clones),
      define: creations.redefine.bind(creations),
      async settle(uuid) {
        const verb = "recover the interrupted change of";
        await work.exclusively(uuid, verb, () => settlement.settle(uuid, verb));
      },
    },

    recover: () => recoverAll(recovery(), log),
    async resumeOperation(operation, control, checkpoint) {
      const { op, vm } = operation;
      const outcome = async (before?: string) => {
        wipes.requireUninterrupted(vm);
        if (op !== "VmMigrate" || !isMigrating(vm)) {
          return outcomeAfterRestart(operation, monitor.domain(vm), before);
        }
        control.begun();
        return await migrationUseCases.attend(vm, control);
      };
      if (!isCheckpoint(checkpoint)) return await outcome();
      return await workflows.resume(vm, checkpoint, control, () => outcome(checkpoint.before));
    },
    signAgain: () => registrySync.signAgain(),
    storageReturned() {
      registrySync.recheck();
      settlement.retryLater();
    },
    async [Symbol.asyncDispose]() {
      const ended = work[Symbol.asyncDispose]();
      for (const part of [wipes, volumePools.watch, networkPools, settlement, interrupted]) {
        part[Symbol.dispose]();
      }
      await ended;
      for (const part of [liveDisks, registrySync, arrivalGuard, migrations]) {
        await part[Symbol.asyncDispose]();
      }
    },

    isOpen: async (vm) => isMigrating(vm) || (await journal.list()).some((change) => change.vm === vm),
    async deviceUsers(paths) {
      const wiped = await storage.paths.sameFiles(paths, wipes.paths);
      const ofVolumes = await guestVolumes.users(paths);
      const users = await localDisks.users(paths, "", "any");
      return new Map([...wiped.map(({ path }) => [path, "a wipe"] as const), ...ofVolumes, ...users]);
    },
    recordDisks: (vm, paths) =>
      locks.run(vm, async () => {
        const has = disksOf(monitor.domain(vm)?.xml ?? "") ?? [];
        return await owners.hold(vm, paths.filter((path) => has.includes(path)));
      }),

    // Few hosts ever need these two, so their code is loaded late.
    dump: async (...args) =>
      await (await import("./guest/core_dump.ts")).dumpCore({ ...options, guests, vms, work }, ...args),

    ...methodsOf(creations, "checkCreate", "readOva", "exportOva", "import", "checkImport"),
    ...methodsOf(updates, "update", "checkUpdate", "modernize"),
    ...methodsOf(details, "get"),
    ...methodsOf(registration, "register"),
    ...methodsOf(guests, "pause", "resume", "signal"),
    ...methodsOf(rescans, "rescan"),
    ...methodsOf(migrationUseCases, "coldTargets"),
    async migrate(uuid, ...others) {
      workflows.requireNoStop(uuid, "migrate");
      return await migrationUseCases.migrate(uuid, ...others);
    },
    create: (request, uuid = crypto.randomUUID(), control) => creations.create(request, uuid, control),
    async delete(uuid, ...others) {
      backupRuns.requireNone(uuid, vms.what(uuid, "delete"));
      const outcome = await updates.delete(uuid, ...others);
      await desired.deleted(uuid);
      return outcome;
    },
    named: vms.withLibvirtName.bind(vms),
    recordedHost: (...args) => recordedHost(options, ...args),
    boot: (uuid, how, control) => desired.start(uuid, () => guests.boot(uuid, how, { control })),
    shutdown(uuid, how) {
      workflows.stopRequested(uuid);
      return desired.stop(uuid, () => guests.shutdown(uuid, how));
    },
    addresses: addresses.list.bind(addresses),
    guest: agents.info.bind(agents),
    askAgent: agents.run.bind(agents),
    migrationTargets: migrationUseCases.targets.bind(migrationUseCases),
    migration: migrationUseCases.info.bind(migrationUseCases),
    abortMigration: migrationUseCases.abort.bind(migrationUseCases),

    check: {
      boot: (uuid, how) => guests.boot(uuid, how, DRY_RUN),
      shutdown: (uuid, options) => desired.checkStop(uuid, () => guests.shutdown(uuid, options, DRY_RUN)),
      pause: (uuid) => guests.pause(uuid, DRY_RUN),
      resume: (uuid) => guests.resume(uuid, DRY_RUN),
      signal: (uuid, signal) => guests.signal(uuid, signal, DRY_RUN),
      rescan: async (uuid) => void await rescans.rescan(uuid, DRY_RUN),
      askAgent: (...args) => agents.check(...args),
      delete: async (uuid, ...others) => {
        backupRuns.requireNone(uuid, vms.what(uuid, "delete"));
        return await updates.checkDelete(uuid, ...others);
      },
      register: (uuid) => registration.check(uuid),
      exportOva: (uuid, path) => creations.exportOva(uuid, { path }, undefined, DRY_RUN),
      abortMigration: (uuid) => migrationUseCases.abort(uuid, DRY_RUN),
    },

    checkTarget: target.check.bind(target),
    lookAt: target.look.bind(target),
    resumeArrived: (uuid) => work.exclusively(uuid, "resume", () => target.resume(uuid)),
    discardLeftover: (uuid) => work.exclusively(uuid, "discard", () => target.discard(uuid)),
    arrivingDisks: (uuid, step) =>
      work.exclusively(uuid, `${step} the disks of`, () => target.copies(uuid, step)),
  };
}
