// SPDX-License-Identifier: GPL-2.0-or-later
import { type Recoverable, recoverAll } from "../../diagnostics/recoverable.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { methodsOf } from "../../std/methods_of.ts";
import type { DeletedVmsOptions } from "../changes/deleted_vms.ts";
import type { SharedDefinitions } from "../changes/shared_definitions.ts";
import type { VmWork } from "../changes/work.ts";
import type { DiskRecovery } from "../disk_recovery.ts";
import type { DiskServices } from "../disk_services.ts";
import type { DumpPlace } from "../guest/core_dump.ts";
import type { Freezes } from "../guest/freezes.ts";
import type { Guests } from "../guest/guests.ts";
import type { TpmMirror } from "../guest/tpm_mirror.ts";
import type { LunUseCases, MigrationTargetUseCases, VmUseCases } from "../interfaces/use_cases.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { VolumePoolService } from "../luns/volume_pool_service.ts";
import type { MigrationUseCases } from "../migration/migration_use_cases.ts";
import type { Migrations } from "../migration/migrations.ts";
import type { NetworkPoolService } from "../network_pools.ts";
import { OperationHandle, type WorkflowControl } from "../operations/operation_handle.ts";
import type { TrackedOperation } from "../operations/operation_record.ts";
import { outcomeAfterRestart } from "../operations/outcome_after_restart.ts";
import type { CloneBases } from "../ownership/clone_bases.ts";
import type { DefinitionIndex } from "../ownership/definition_index.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { LunGuests } from "../ownership/lun_guests.ts";
import type { NameClaims } from "../ownership/name_claims.ts";
import { recordedHost } from "../ownership/recorded_host.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import { findingsOf, warningText } from "../lifecycle/plan.ts";
import type { Restarts } from "../restarts.ts";
import { isCheckpoint } from "../workflows/checkpoint.ts";
import { createDefinitionParts } from "./definitions.ts";
import { createDeviceParts } from "./devices.ts";
import { createGuestParts } from "./guests.ts";
import { createJournalingParts } from "./journaling.ts";
import { createLocalParts } from "./local.ts";
import { createMigrationParts } from "./migration.ts";
import type { VmServiceOptions } from "./options.ts";
import { createOwnershipParts } from "./ownership.ts";
import type { RemoteVms } from "../ownership/remote_vms.ts";
import type { VmAssociations } from "../associations/associations.ts";
import type { Changes } from "../changes/changes.ts";
import type { OwedGuests } from "../owed/owed_guests.ts";
import type { OwingHost } from "../owed/port.ts";
import type { VmQueue } from "../queue/queue.ts";

/** What features build their own operations on VMs from. */
interface VmPrimitives {
  readonly vms: LocalVms;
  readonly work: VmWork;
  /** One lock per VM. */
  readonly queue: VmQueue;
  readonly associations: VmAssociations;
  readonly freezes: Freezes;
  readonly temporarySnapshots: DiskServices["temporarySnapshots"];
  readonly owed: OwedGuests;
  readonly changes: Pick<Changes, "apply">;
  readonly holders: VmHolders;
  readonly owners: DiskOwners;
  readonly shared: SharedDefinitions;
  readonly remoteVms: RemoteVms;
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
  readonly cloneBases: Pick<CloneBases, "known" | "tell">;
  readonly index: DefinitionIndex;
  readonly lunGuests: Pick<LunGuests, "tell">;
  readonly guests: Pick<Guests, "recover" | "boot">;
  readonly migrations: Pick<Migrations, "departures" | "isUnderWay" | "info">;
  readonly coldTargets: MigrationUseCases["coldTargets"];
  readonly forTrash: Pick<
    DeletedVmsOptions,
    | "lastOwners"
    | "settle"
    | "users"
    | "owners"
    | "damages"
    | "define"
    | "openChanges"
    | "storage"
    | "updates"
    | "associations"
    | "hooks"
    | "context"
    | "remoteVms"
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
  /** See RegistrySync.signAgain. */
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
  const isMigrating = (vm: string): boolean => migration.migrations.isUnderWay(vm);
  const local = createLocalParts(options, isMigrating, (): OwingHost => running.owing);
  const ownership = createOwnershipParts(options, local);
  const journaling = createJournalingParts(options, local, ownership);
  const devices = createDeviceParts(options, local, ownership, journaling);
  const definitions = createDefinitionParts(options, local, ownership, journaling, devices);
  const migration = createMigrationParts(options, local, ownership, journaling, devices);
  const running = createGuestParts(options, local, ownership, journaling, devices, definitions, migration);

  const { hypervisor, monitor, storage, registry, journal, secrets, clock, log } = options;
  const { vms, queue, desired, owed, associations } = local;
  const { localDisks, clones, index, owners, holders, lunGuests, cloneBases, nameClaims } = ownership;
  const { liveDisks } = ownership;
  const { shared, settlement, work, disks, diskRecovery } = journaling;
  const { wipes, luns, volumePools, guestVolumes, poolClients, networkPools } = devices;
  const { checker, details, creations, updates, deletions, modernizer } = definitions;
  const { migrations, registrySync, migrationUseCases, target, arrivalGuard } = migration;
  const { interrupted, agents, guests, rescans, workflows, addresses, registration, restarts } = running;
  const { tpmMirror } = running;

  const openChanges = async () => (await journal.list()).map(({ id }) => id);

  // Each part relies on those before it.
  const recovery = (): readonly Recoverable[] => [
    { name: "active volumes", recover: () => guestVolumes.recover() },
    { name: "registry files", recover: () => registry.sweep() },
    { name: "journal files", recover: () => journal.sweep() },
    { name: "expired uploads", recover: () => storage.images.uploads.sweep(), isOptional: true },
    ...options.hooks.recoverySteps,
    { name: "unfinished files", recover: () => storage.workDirectories.sweep(), isOptional: true },
    { name: "promised room", recover: () => storage.room.promises.recover(), isOptional: true },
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
    { name: "disk streams", recover: () => journaling.streams.watch() },
    { name: "paused guests", recover: () => owed.recover("resume") },
    { name: "snapshots and backups", recover: () => diskRecovery.resumeAll() },
  ];

  return {
    luns,
    volumePools,
    networkPools,
    restarts,
    disks,
    diskRecovery,
    primitives: {
      changes: journaling.changes,
      vms,
      work,
      queue,
      associations,
      freezes: journaling.freezes,
      temporarySnapshots: disks.temporarySnapshots,
      owed,
      holders,
      owners,
      shared,
      remoteVms: options.remoteVms,
    },
    tpmMirror,
    owners,
    nameClaims,
    cloneBases,
    index,
    lunGuests,
    guests,
    workflows,
    migrations,
    forTrash: {
      associations,
      hooks: options.hooks,
      remoteVms: options.remoteVms,
      lastOwners: options.lastOwners,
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
      for (
        const part of [wipes, volumePools.watch, networkPools, settlement, interrupted, journaling.streams]
      ) {
        part[Symbol.dispose]();
      }
      await ended;
      for (
        const part of [
          owed,
          journaling.thaws,
          running.clocks,
          liveDisks,
          registrySync,
          arrivalGuard,
          migrations,
        ]
      ) {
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
      queue.locked(vm, async () => {
        const has = disksOf(monitor.domain(vm)?.xml ?? "") ?? [];
        return await owners.hold(vm, paths.filter((path) => has.includes(path)));
      }),

    // Few hosts ever need these two, so their code is loaded late.
    dump: async (...args) =>
      await (await import("../guest/core_dump.ts")).dumpCore(
        { hypervisor, clock, log, guests, vms, work },
        ...args,
      ),

    ...methodsOf(creations, "readOva", "exportOva", "import", "checkImport"),
    ...methodsOf(updates, "update"),
    ...methodsOf(modernizer, "modernize", "secureBoot"),
    checkCreate: async (request) => checker.verdict(findingsOf(await creations.plan(request))),
    async checkUpdate(...args) {
      const plan = await updates.plan(...args);
      return {
        ...checker.verdict(findingsOf(plan)),
        ...plan.guestSteps && { steps: plan.guestSteps },
        ...plan.losses?.length && { losses: plan.losses.map(String) },
      };
    },
    ...methodsOf(details, "get", "userData"),
    ...methodsOf(registration, "register"),
    ...methodsOf(guests, "pause", "resume", "signal"),
    ...methodsOf(rescans, "rescan"),
    ...methodsOf(migrationUseCases, "coldTargets", "migrate"),
    create: (request, uuid = crypto.randomUUID(), control) => creations.create(request, uuid, control),
    async delete(uuid, ...others) {
      const outcome = await deletions.delete(uuid, ...others);
      await owed.cancel(uuid, "start");
      await desired.deleted(uuid);
      return outcome;
    },
    named: vms.withLibvirtName.bind(vms),
    recordedHost: (...args) => recordedHost(options, ...args),
    boot: (uuid, how, control) => desired.start(uuid, () => guests.boot(uuid, how, { control })),
    shutdown(uuid, how) {
      workflows.stopRequested(uuid);
      return owed.stopOnRequest(uuid, () => desired.stop(uuid, () => guests.shutdown(uuid, how)));
    },
    addresses: addresses.list.bind(addresses),
    guest: agents.info.bind(agents),
    askAgent: agents.run.bind(agents),
    migrationTargets: migrationUseCases.targets.bind(migrationUseCases),
    migration: migrationUseCases.info.bind(migrationUseCases),
    abortMigration: migrationUseCases.abort.bind(migrationUseCases),

    check: {
      async boot(uuid, how) {
        const control = new OperationHandle();
        await guests.boot(uuid, how, { ...DRY_RUN, control });
        return control.warningDetail;
      },
      shutdown: (uuid, options) =>
        owed.checkStop(uuid, () => desired.checkStop(uuid, () => guests.shutdown(uuid, options, DRY_RUN))),
      pause: (uuid) => guests.pause(uuid, DRY_RUN),
      resume: (uuid) => guests.resume(uuid, DRY_RUN),
      signal: (uuid, signal) => guests.signal(uuid, signal, DRY_RUN),
      rescan: async (uuid) => void await rescans.rescan(uuid, DRY_RUN),
      askAgent: (...args) => agents.check(...args),
      update: (...args) => updates.check(...args),
      delete: async (...args) => warningText(await deletions.plan(...args)),
      register: (uuid) => registration.check(uuid),
      async exportOva(uuid, options) {
        const control = new OperationHandle();
        await creations.exportOva(uuid, options, control, DRY_RUN);
        return control.warningDetail;
      },
      abortMigration: (uuid) => migrationUseCases.abort(uuid, DRY_RUN),
    },

    checkTarget: target.check.bind(target),
    lookAt: target.look.bind(target),
    resumeArrived: (uuid) => work.exclusively(uuid, "resume", () => target.resume(uuid)),
    async oweStart(uuid, job) {
      vms.find(uuid, "start");
      using _held = owed.hold(uuid, "start");
      await owed.owe(uuid, { action: "start", job });
    },
    discardLeftover: (uuid) => work.exclusively(uuid, "discard", () => target.discard(uuid)),
    receiveChunk: (uuid, chunk) =>
      work.exclusively(uuid, "receive the snapshots of", () => target.receive(uuid, chunk)),
    arrivingDisks: (uuid, step) =>
      work.exclusively(uuid, `${step} the disks of`, () => target.copies(uuid, step)),
  };
}
