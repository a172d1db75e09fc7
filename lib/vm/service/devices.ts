// SPDX-License-Identifier: GPL-2.0-or-later
import { Attachments } from "../attach/attachments.ts";
import { IscsiLogins } from "../attach/iscsi_logins.ts";
import { PoolClients } from "../attach/pool_clients.ts";
import { GuestLeases } from "../leases/guest_leases.ts";
import { GuestVolumes } from "../luns/guest_volumes.ts";
import { LunFences } from "../luns/lun_fences.ts";
import { LunHosts } from "../luns/lun_hosts.ts";
import { LunService } from "../luns/lun_service.ts";
import { LunWipes } from "../luns/lun_wipes.ts";
import { VolumePoolService } from "../luns/volume_pool_service.ts";
import { NetworkPoolService } from "../network_pools.ts";
import type { JournalingParts } from "./journaling.ts";
import type { LocalParts } from "./local.ts";
import type { VmServiceOptions } from "./options.ts";
import type { OwnershipParts } from "./ownership.ts";

/** What gives guests their LUNs, volumes, network disks and leases. */
export interface DeviceParts {
  readonly lunHosts: LunHosts;
  readonly fences: LunFences;
  readonly wipes: LunWipes;
  readonly luns: LunService;
  readonly volumePools: VolumePoolService;
  readonly guestVolumes: GuestVolumes;
  readonly poolClients: PoolClients;
  readonly networkPools: NetworkPoolService;
  readonly iscsiLogins: IscsiLogins;
  readonly guestLeases: GuestLeases;
  readonly attachments: Attachments;
}

export function createDeviceParts(
  options: VmServiceOptions,
  local: LocalParts,
  ownership: OwnershipParts,
  journaling: JournalingParts,
): DeviceParts {
  const { hypervisor, monitor, hooks, inventory, storage, registry, diskRecords, vmRecords } = options;
  const { lunRecords, haRecords, clock, log, health, fault } = options;
  const { vms, vmName, hostName, desired } = local;
  const { index, owners, holders, lunGuests, cloneBases, knownDevices } = ownership;
  const { work } = journaling;

  const lunHosts = new LunHosts({ host: monitor.uuid, lunRecords, storage, hostName });
  const fences = new LunFences({ host: monitor.uuid, lunRecords, storage, leases: storage.leases });
  const wipes = new LunWipes({
    host: monitor.uuid,
    storage,
    hostName,
    log,
    fault,
    diskRecords,
    lunRecords,
    owners,
    fences,
    index,
  });
  const luns = new LunService({ lunRecords, registry, storage, monitor, log, fences, lunHosts, wipes, work });
  const volumePools = new VolumePoolService({
    storage,
    diskRecords,
    log,
    fault,
    health,
    owners,
    wipes,
    work,
  });
  const guestVolumes = new GuestVolumes({ storage, monitor, fault });
  const poolClients = new PoolClients({ hypervisor, monitor, inventory, vmRecords, storage, health, log });
  const networkPools = new NetworkPoolService({
    storage,
    diskRecords,
    health,
    clock,
    log,
    owners,
    poolClients,
  });
  const iscsiLogins = new IscsiLogins({ hypervisor, storage, vmName });
  const guestLeases = new GuestLeases({
    hypervisor,
    storage,
    haRecords,
    hasOlderHosts: options.hasOlderHosts,
    log,
    fault,
    vms,
    work,
  });
  const attachments = new Attachments({
    streams: journaling.streams,
    remoteVms: options.remoteVms,
    hypervisor,
    storage,
    desired,
    owners,
    holders,
    cloneBases,
    knownDevices,
    iscsiLogins,
    poolClients,
    lunGuests,
    lunHosts,
    fences,
    guestVolumes,
    guestLeases,
    hooks,
    inventory,
    vms,
    work,
    clock,
    log,
  });
  return {
    lunHosts,
    fences,
    wipes,
    luns,
    volumePools,
    guestVolumes,
    poolClients,
    networkPools,
    iscsiLogins,
    guestLeases,
    attachments,
  };
}
