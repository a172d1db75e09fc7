// SPDX-License-Identifier: GPL-2.0-or-later
import { systemTimers } from "../../std/timers.ts";
import { GuestAddresses } from "../guest/addresses.ts";
import { Agents } from "../guest/agents.ts";
import { GuestClocks } from "../guest/guest_clocks.ts";
import { Guests } from "../guest/guests.ts";
import { Rescans } from "../guest/rescans.ts";
import { TpmMirror } from "../guest/tpm_mirror.ts";
import { InterruptedOperations } from "../interrupted_operations.ts";
import type { OwingHost } from "../owed/port.ts";
import { owingHost } from "./owing_host.ts";
import { Registration } from "../registration.ts";
import { Restarts } from "../restarts.ts";
import { workflowHost } from "../workflows/this_host.ts";
import { Workflows } from "../workflows/workflows.ts";
import type { DefinitionParts } from "./definitions.ts";
import type { DeviceParts } from "./devices.ts";
import type { JournalingParts } from "./journaling.ts";
import type { LocalParts } from "./local.ts";
import type { MigrationParts } from "./migration.ts";
import type { VmServiceOptions } from "./options.ts";
import type { OwnershipParts } from "./ownership.ts";

/** What starts, stops and talks to guests, also after a failover. */
export interface GuestParts {
  readonly interrupted: InterruptedOperations;
  readonly agents: Agents;
  readonly clocks: GuestClocks;
  readonly guests: Guests;
  readonly rescans: Rescans;
  readonly workflows: Workflows;
  readonly owing: OwingHost;
  readonly addresses: GuestAddresses;
  readonly registration: Registration;
  readonly restarts: Restarts;
  readonly tpmMirror: TpmMirror;
}

export function createGuestParts(
  options: VmServiceOptions,
  local: LocalParts,
  ownership: OwnershipParts,
  journaling: JournalingParts,
  devices: DeviceParts,
  definitions: DefinitionParts,
  migration: MigrationParts,
): GuestParts {
  const { hypervisor, monitor, equipment, hooks, inventory, storage, registry, vmRecords, ends } = options;
  const { others, hostSettings, timers = systemTimers, clock, log, health, fault } = options;
  const { vms, queue, desired, owed, operationLog } = local;
  const { holders, lunGuests, knownDevices } = ownership;
  const { shared, settlement, work, disks } = journaling;
  const { iscsiLogins, guestLeases, attachments } = devices;
  const { startCheck } = definitions;
  const { migrations, registrySync, powerOffs, planner } = migration;

  const interrupted = new InterruptedOperations({
    hypervisor,
    storage,
    monitor,
    inventory,
    work,
    queue,
    log,
    operationLog,
    registrySync,
  });
  const agents = new Agents({ hooks, hypervisor, vms, log });
  const clocks = new GuestClocks({ hypervisor, monitor, clock, timers: systemTimers, log });
  const guests = new Guests({
    hypervisor,
    monitor,
    equipment,
    storage,
    vms,
    work,
    settlement,
    attachments,
    holders,
    vmRecords,
    desired,
    owed,
    hooks,
    ends,
    inventory,
    clock,
    log,
    clocks,
    startCheck,
    operationLog,
    registrySync,
    powerOffs,
    continuing: async (...args) => await (await disks.snapshots()).continuing(...args),
  });
  const rescans = new Rescans({ hypervisor, storage, vms, work, iscsiLogins, knownDevices, registrySync });
  const workflows = new Workflows(
    workflowHost({
      hypervisor,
      monitor,
      inventory,
      vms,
      queue,
      work,
      desired,
      owed,
      others,
      clock,
      timers,
      fault,
      guests,
    }),
  );
  const owing = owingHost({
    hypervisor,
    monitor,
    hostSettings,
    vmRecords,
    vms,
    work,
    settlement,
    attachments,
    guests,
    desired,
    others,
    isMigrating: (vm) => migrations.isUnderWay(vm),
  });
  const addresses = new GuestAddresses({ monitor, clock, log, agents });
  const registration = new Registration({
    remoteVms: options.remoteVms,
    hypervisor,
    monitor,
    storage,
    registry,
    vmRecords,
    vms,
    work,
    shared,
    attachments,
    holders,
    lunGuests,
    log,
    migrations,
  });
  const restarts = new Restarts({
    hypervisor,
    monitor,
    registry,
    vmRecords,
    migrations: options.migrations,
    vms,
    work,
    holders,
    guestLeases,
    desired,
    log,
    fault,
    guests,
    registration,
    departures: migrations,
    planner,
    isInUse: (vm) => queue.isLocked(vm) || queue.has(vm, "kill", "migration"),
  });
  const tpmMirror = new TpmMirror({ monitor, storage, vmRecords, queue, health });
  return {
    interrupted,
    agents,
    clocks,
    guests,
    rescans,
    workflows,
    owing,
    addresses,
    registration,
    restarts,
    tpmMirror,
  };
}
