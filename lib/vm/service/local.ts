// SPDX-License-Identifier: GPL-2.0-or-later
import { Variables } from "../changes/variables.ts";
import { DesiredStates } from "../guest/desired_states.ts";
import { LocalVms } from "../local/local_vms.ts";
import { PendingChanges } from "../local/pending_changes.ts";
import { OperationLog } from "../operations/operation_log.ts";
import type { VmServiceOptions } from "./options.ts";
import { VmAssociations } from "../associations/associations.ts";
import { systemTimers } from "../../std/timers.ts";
import { DebtFile } from "../owed/debt_file.ts";
import { OwedGuests } from "../owed/owed_guests.ts";
import type { OwingHost } from "../owed/port.ts";
import { VmQueue } from "../queue/queue.ts";

/** This host's VMs, and the queue that orders the work on each. */
export interface LocalParts {
  readonly vms: LocalVms;
  readonly queue: VmQueue;
  readonly locked: (vm: string, task: () => Promise<void>) => Promise<void>;
  readonly vmName: (vm: string) => string;
  readonly hostName: (uuid: string) => string;
  readonly desired: DesiredStates;
  readonly owed: OwedGuests;
  readonly associations: VmAssociations;
  readonly pending: PendingChanges;
  readonly operationLog: OperationLog;
  readonly variables: Variables;
}

export function createLocalParts(
  options: VmServiceOptions,
  isLeaving: (vm: string) => boolean,
  owingHost: () => OwingHost,
): LocalParts {
  const { hypervisor, monitor, inventory, storage, vmRecords, haRecords, clock, log } = options;
  const { hooks, savedAssociations, debtFile, timers = systemTimers, health } = options;

  const vms = new LocalVms({ hypervisor, monitor, inventory, log, isLeaving });
  const queue = new VmQueue({ timers: systemTimers });
  queue.observe("migration", (vm) => isLeaving(vm) ? {} : undefined);
  const locked = (vm: string, task: () => Promise<void>): Promise<void> => queue.locked(vm, task);
  const vmName = (vm: string): string => vms.nameOf(vm);
  const hostName = (uuid: string): string => inventory.host(uuid)?.def.name ?? uuid;
  const desired = new DesiredStates({ haRecords, vmRecords, monitor, storage, clock, log, vms });
  const owed = new OwedGuests({
    host: owingHost,
    file: debtFile === undefined ? undefined : new DebtFile(debtFile, log),
    nameOf: vmName,
    runstateOf: (vm) => monitor.domain(vm)?.runstate,
    shield: (vm) => desired.changing(vm),
    clock,
    timers,
    health,
    log,
  });
  const associations = new VmAssociations({ hooks, savedAssociations, monitor, log });
  const pending = new PendingChanges({ hypervisor, log });
  const operationLog = new OperationLog({ hypervisor, clock, log });
  const variables = new Variables({ hypervisor, storage, log });
  return {
    vms,
    queue,
    locked,
    vmName,
    hostName,
    desired,
    owed,
    associations,
    pending,
    operationLog,
    variables,
  };
}
