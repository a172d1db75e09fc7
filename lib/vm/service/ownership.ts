// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskClaims } from "../ownership/claims.ts";
import { CloneBases } from "../ownership/clone_bases.ts";
import { DefinitionIndex } from "../ownership/definition_index.ts";
import { DiskOwners } from "../ownership/disk_owners.ts";
import { DiskUsers } from "../ownership/disk_users.ts";
import { KnownDevices } from "../ownership/known_devices.ts";
import { LinkedClones } from "../ownership/linked_clones.ts";
import { LiveDisks } from "../ownership/live_disks.ts";
import { LocalDisks } from "../ownership/local_disks.ts";
import { LunGuests } from "../ownership/lun_guests.ts";
import { NameClaims } from "../ownership/name_claims.ts";
import { PublishedBases } from "../ownership/published_bases.ts";
import { RegisteredDisks } from "../ownership/registered_disks.ts";
import { UndefinedDisks } from "../ownership/undefined_disks.ts";
import { VmHolders } from "../ownership/vm_holders.ts";
import type { LocalParts } from "./local.ts";
import type { VmServiceOptions } from "./options.ts";

/** What decides who owns a VM, a disk or a name. */
export interface OwnershipParts {
  readonly claims: DiskClaims;
  readonly localDisks: DiskUsers;
  readonly clones: LinkedClones;
  readonly index: DefinitionIndex;
  readonly diskUsers: DiskUsers;
  readonly owners: DiskOwners;
  readonly holders: VmHolders;
  readonly lunGuests: LunGuests;
  readonly cloneBases: CloneBases;
  readonly nameClaims: NameClaims;
  readonly knownDevices: KnownDevices;
  readonly liveDisks: LiveDisks;
}

export function createOwnershipParts(options: VmServiceOptions, local: LocalParts): OwnershipParts {
  const { hypervisor, monitor, inventory, storage, registry, journal, diskRecords, vmRecords } = options;
  const { nameRecords, hostRecords, baseRecords, lunRecords, signs, peers, log } = options;
  const { vmName, hostName } = local;

  const claims = new DiskClaims(monitor);
  const here = new LocalDisks({ hypervisor, monitor, inventory });
  const localDisks = new DiskUsers({ storage, sources: [here] });
  const clones = new LinkedClones({ storage, log });
  const index = new DefinitionIndex({ registry, monitor, inventory, storage, clones });
  const diskUsers = new DiskUsers({
    storage,
    sources: [
      new LocalDisks({ hypervisor, monitor, inventory, index }),
      new UndefinedDisks({ registry, monitor }),
      new RegisteredDisks({ hypervisor, storage, hostName, index }),
    ],
    unseen: new PublishedBases({
      records: baseRecords,
      registry,
      index,
      clones,
      storage,
      monitor,
      vmName,
      hostName,
    }),
    clones: { bases: (images) => clones.bases(images, (image) => index.recallBases(image)) },
  });
  const owners = new DiskOwners({
    lunRecords,
    registry,
    journal,
    hostRecords,
    monitor,
    storage,
    vmName,
    hostName,
    log,
    records: diskRecords,
    claims,
    diskUsers,
  });
  const holders = new VmHolders({
    registry,
    inventory,
    monitor,
    hypervisor,
    peers,
    vmName,
    hostName,
    log,
    records: vmRecords,
  });
  const lunGuests = new LunGuests({ monitor, signs, storage, peers, vmName, hostName });
  const cloneBases = new CloneBases({
    hypervisor,
    monitor,
    registry,
    storage,
    vmName,
    log,
    records: baseRecords,
    clones,
    diskUsers,
  });
  const nameClaims = new NameClaims({ nameRecords, inventory, journal, registry, host: monitor.uuid });
  const knownDevices = new KnownDevices({ hypervisor, storage, vmName });
  const liveDisks = new LiveDisks({ hypervisor, monitor, registry, storage, owners, log });
  return {
    claims,
    localDisks,
    clones,
    index,
    diskUsers,
    owners,
    holders,
    lunGuests,
    cloneBases,
    nameClaims,
    knownDevices,
    liveDisks,
  };
}
