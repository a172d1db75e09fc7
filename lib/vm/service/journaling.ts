// SPDX-License-Identifier: GPL-2.0-or-later
import { systemTimers } from "../../std/timers.ts";
import { Changes } from "../changes/changes.ts";
import { Settlement } from "../changes/settlement.ts";
import { SharedDefinitions } from "../changes/shared_definitions.ts";
import { VmWork } from "../changes/work.ts";
import { DiskRecovery } from "../disk_recovery.ts";
import { DiskServices } from "../disk_services.ts";
import { Freezes } from "../guest/freezes.ts";
import { Thaws } from "../guest/thaws.ts";
import { measuredDefinition } from "../vm_details.ts";
import type { LocalParts } from "./local.ts";
import type { VmServiceOptions } from "./options.ts";
import type { OwnershipParts } from "./ownership.ts";
import { Streams } from "../streams/streams.ts";

/** What makes a change to a VM or its disks finish or roll back, even after a crash. */
export interface JournalingParts {
  readonly shared: SharedDefinitions;
  readonly changes: Changes;
  readonly settlement: Settlement;
  readonly work: VmWork;
  readonly freezes: Freezes;
  readonly thaws: Thaws;
  readonly disks: DiskServices;
  readonly diskRecovery: DiskRecovery;
  readonly streams: Streams;
}

export function createJournalingParts(
  options: VmServiceOptions,
  local: LocalParts,
  ownership: OwnershipParts,
): JournalingParts {
  const { hypervisor, monitor, hooks, platform, inventory, storage, registry, journal, secrets } = options;
  const { trashSecrets, lastOwners, clock, log, health, fault } = options;
  const { vms, queue, hostName, desired, owed } = local;
  const { index, owners, holders, cloneBases, nameClaims } = ownership;

  const shared = new SharedDefinitions({ monitor, storage, hostName });
  const changes = new Changes({
    hypervisor,
    monitor,
    storage,
    registry,
    journal,
    secrets,
    trashSecrets,
    lastOwners,
    clock,
    log,
    fault,
    shared,
    owed,
    host: monitor.uuid,
    owners,
    holders,
    nameClaims,
    remoteVms: options.remoteVms,
  });
  const settlement = new Settlement({
    storage,
    log,
    changes,
    vms,
    queue,
    snapshots: (vm) => diskRecovery.settle(vm),
  });
  const work = new VmWork({
    hypervisor,
    monitor,
    inventory,
    storage,
    vms,
    settlement,
    queue,
    definitionOf: (vm) => measuredDefinition(vm, options),
  });
  const timers = systemTimers;
  const thaws = new Thaws({ hypervisor, owed, work, queue, timers, health, log });
  const stopSignals = (vm: string): readonly AbortSignal[] => [work.closing, ...queue.copySignals(vm)];
  const freezes = new Freezes({ hypervisor, owed, thaws, stopSignals, timers, log, fault });
  const disks = new DiskServices({
    health,
    freezes,
    platform,
    work,
    shared,
    clock,
    hypervisor,
    monitor,
    storage,
    registry,
    vms,
    holders,
    owners,
    cloneBases,
    desired,
    owed,
    log,
    fault,
    changes,
    index,
    queue,
    vmOwners: lastOwners?.vmOwners,
  });
  const streams = new Streams({ ...options, vms, work, holders, owners, cloneBases, desired, owed });
  queue.observe("stream", (vm) => streams.resume(vm));
  storage.streamPins.definitionsOf = (vm) => registry.everywhere(vm);
  const diskRecovery: DiskRecovery = new DiskRecovery({
    monitor,
    vms,
    work,
    queue,
    hooks,
    health,
    log,
    thaws,
    owed,
    desired,
    snapshots: disks.snapshots,
    temporarySnapshots: disks.temporarySnapshots,
    streams,
  });
  return { shared, changes, settlement, work, freezes, thaws, disks, diskRecovery, streams };
}
