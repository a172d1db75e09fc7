// SPDX-License-Identifier: GPL-2.0-or-later
import { Creations } from "../lifecycle/creations.ts";
import { DefinitionChecker } from "../changes/definition_check.ts";
import { Deletions } from "../lifecycle/deletions.ts";
import { StartCheck } from "../changes/start_check.ts";
import { Imports } from "../changes/imports.ts";
import { Modernizer } from "../lifecycle/modernizer.ts";
import { Updates } from "../lifecycle/updates.ts";
import { RegisteredVms } from "../ownership/registered_vms.ts";
import { VmDetails } from "../vm_details.ts";
import type { DeviceParts } from "./devices.ts";
import type { JournalingParts } from "./journaling.ts";
import type { LocalParts } from "./local.ts";
import type { VmServiceOptions } from "./options.ts";
import type { OwnershipParts } from "./ownership.ts";

/** What creates, reads, updates and deletes VMs. */
export interface DefinitionParts {
  readonly checker: DefinitionChecker;
  readonly startCheck: StartCheck;
  readonly details: VmDetails;
  readonly creations: Creations;
  readonly updates: Updates;
  readonly deletions: Deletions;
  readonly modernizer: Modernizer;
}

export function createDefinitionParts(
  options: VmServiceOptions,
  local: LocalParts,
  ownership: OwnershipParts,
  journaling: JournalingParts,
  devices: DeviceParts,
): DefinitionParts {
  const { hypervisor, monitor, equipment, hooks, platform, inventory, storage, registry, ends } = options;
  const { lastOwners, remoteVms, wipesLuns, clock, log, fault } = options;
  const { vms, pending, variables, associations, owed } = local;
  const { claims, index, diskUsers, owners, holders, nameClaims } = ownership;
  const { shared, changes, work, disks } = journaling;
  const { wipes, guestLeases, attachments } = devices;

  const startCheck = new StartCheck({ hypervisor, monitor, equipment, inventory });
  const checker = new DefinitionChecker({
    startCheck,
    monitor,
    equipment,
    hooks,
    inventory,
    index,
    storage,
    owners,
    wipesLuns,
    diskUsers,
    nameClaims,
    remoteVms,
  });
  const imports = new Imports({
    hooks,
    storage,
    hypervisor,
    monitor,
    inventory,
    registry,
    shared,
    owners,
    remoteVms,
  });
  const details = new VmDetails({
    inventory,
    registry,
    hypervisor,
    monitor,
    storage,
    vms,
    guestLeases,
    pending,
    ends,
    queue: local.queue,
    clock,
    log,
    registeredVms: new RegisteredVms({ inventory, registry }),
  });
  const creations = new Creations({
    equipment,
    inventory,
    startCheck,
    hooks,
    associations,
    hypervisor,
    monitor,
    platform,
    storage,
    registry,
    vms,
    work,
    changes,
    claims,
    shared,
    owners,
    holders,
    wipes,
    wipesLuns,
    clock,
    log,
    checker,
    imports,
    lastOwners,
    liveClones: disks.liveClones,
    snapshots: disks.snapshots,
  });
  const changing = {
    startCheck,
    snapshots: disks.snapshots,
    associations,
    storage,
    monitor,
    platform,
    pending,
    vms,
    work,
    changes,
    claims,
    owners,
    holders,
    wipes,
    wipesLuns,
    clock,
    hypervisor,
    hooks,
    attachments,
    log,
    inventory,
    fault,
    checker,
    lastOwners,
    variables,
    owed,
    health: options.health,
  };
  const updates = new Updates(changing);
  const deletions = new Deletions(changing);
  const modernizer = new Modernizer(changing);
  return { checker, startCheck, details, creations, updates, deletions, modernizer };
}
