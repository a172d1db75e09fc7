// SPDX-License-Identifier: GPL-2.0-or-later
import { PowerOffs } from "../guest/power_off.ts";
import { ArrivalGuard } from "../migration/arrival_guard.ts";
import { MigrationPlanner } from "../migration/migration_planner.ts";
import { MigrationTarget } from "../migration/migration_target.ts";
import { MigrationUseCases } from "../migration/migration_use_cases.ts";
import { Migrations } from "../migration/migrations.ts";
import { Rekeying } from "../migration/rekeying.ts";
import { TargetRanking } from "../migration/target_ranking.ts";
import { RegistrySync } from "../ownership/registry_sync.ts";
import type { DeviceParts } from "./devices.ts";
import type { JournalingParts } from "./journaling.ts";
import type { LocalParts } from "./local.ts";
import type { VmServiceOptions } from "./options.ts";
import type { OwnershipParts } from "./ownership.ts";

/** Both ends of a migration, and the two parts that must know when one is under way. */
export interface MigrationParts {
  readonly migrations: Migrations;
  readonly registrySync: RegistrySync;
  readonly powerOffs: PowerOffs;
  readonly planner: MigrationPlanner;
  readonly migrationUseCases: MigrationUseCases;
  readonly target: MigrationTarget;
  readonly arrivalGuard: ArrivalGuard;
}

export function createMigrationParts(
  options: VmServiceOptions,
  local: LocalParts,
  ownership: OwnershipParts,
  journaling: JournalingParts,
  devices: DeviceParts,
): MigrationParts {
  const { hypervisor, monitor, equipment, inventory, storage, registry, hostSettings } = options;
  const { rekeyRecords, peers, clock, log, fault } = options;
  const { vms, queue, locked, vmName, desired, owed, operationLog, variables } = local;
  const { localDisks, owners, holders, lunGuests, cloneBases } = ownership;
  const { work } = journaling;
  const { lunHosts, fences, iscsiLogins, attachments } = devices;

  const rekeying = new Rekeying(rekeyRecords);
  const migrations = new Migrations({
    inventory,
    vms,
    rekeying,
    holders,
    lunGuests,
    locked,
    hypervisor,
    monitor,
    storage,
    registry,
    desired,
    owed,
    peers,
    clock,
    log,
    fault,
    health: options.health,
    records: options.migrations,
    operationLog,
    variables,
  });
  const isMigrating = (vm: string): boolean => migrations.isUnderWay(vm);
  const registrySync = new RegistrySync({
    hypervisor,
    monitor,
    inventory,
    registry,
    vms,
    holders,
    locked,
    log,
    operationLog,
    isOpen: isMigrating,
    isLocked: (vm) => queue.isLocked(vm),
    isLeftOver: (vm) => desired.isLeftOver(vm),
  });
  const powerOffs = new PowerOffs({
    hypervisor,
    monitor,
    clock,
    log,
    nameOf: vmName,
    isLeaving: (vm) => migrationUseCases.isLeaving(vm),
    queue,
    record: (vm, ts, failure) =>
      locked(vm, async () => {
        await operationLog.end("VmShutdown", vm, ts, failure);
        await registrySync.publish(vm);
      }),
  });
  const ranking = new TargetRanking({
    inventory,
    monitor,
    hostSettings,
    platform: options.platform,
    departures: () => migrations.departures(),
  });
  const planner = new MigrationPlanner({
    hypervisor,
    monitor,
    inventory,
    storage,
    peers,
    rekeying,
    fences,
    lunHosts,
    ranking,
  });
  const migrationUseCases: MigrationUseCases = new MigrationUseCases({
    associations: local.associations,
    streams: journaling.streams,
    hypervisor,
    monitor,
    inventory,
    storage,
    vms,
    work,
    attachments,
    cloneBases,
    iscsiLogins,
    queue,
    clock,
    log,
    planner,
    migrations,
    variables,
  });
  const target = new MigrationTarget({
    hypervisor,
    monitor,
    registry,
    attachments,
    migrations: options.migrations,
    peers,
    log,
    equipment,
    hostSettings,
    inventory,
    storage,
    owners,
    localDisks,
    isLeaving: isMigrating,
  });
  const arrivalGuard = new ArrivalGuard({
    hypervisor,
    monitor,
    migrations: options.migrations,
    peers,
    rekeying,
    log,
  });
  return { migrations, registrySync, powerOffs, planner, migrationUseCases, target, arrivalGuard };
}
