// SPDX-License-Identifier: GPL-2.0-or-later
import type { Responsive } from "../posix/files.ts";
import type { DiskUseCases } from "../vm/interfaces/disk_use_cases.ts";
import type { PoolFileUseCases } from "../vm/interfaces/pool_files.ts";
import type {
  IscsiSessionUseCases,
  LunUseCases,
  PoolUseCases,
  TrashUseCases,
} from "../vm/interfaces/use_cases.ts";
import type { VolumePoolUseCases } from "../vm/interfaces/volume_pools.ts";
import type { RouteContext } from "./route_context.ts";
import { addLeaseOperations, type LeaseUseCases } from "./routes/leases.ts";
import { addIscsiOperations } from "./routes/storage/iscsi.ts";
import { addIscsiSessionOperations } from "./routes/storage/iscsi_sessions.ts";
import { addLunOperations } from "./routes/storage/luns.ts";
import { addNetworkPoolOperations } from "./routes/storage/network_pools.ts";
import { addPoolCheckOperations, type PoolChecking } from "./routes/storage/pool_checks.ts";
import { addPoolFileOperations } from "./routes/storage/pool_files.ts";
import { addStorageOperations, type NetworkPoolUseCases } from "./routes/storage/storage.ts";
import { addTrashOperations } from "./routes/storage/trash.ts";
import { addVolumePoolOperations } from "./routes/storage/volume_pools.ts";
import { addDiskOperations } from "./routes/vms/disks.ts";
import { addImageOperations, type ImageUseCases } from "./routes/vms/images.ts";
import { addSnapshotOperations } from "./routes/vms/snapshots.ts";
import { addTemplateOperations } from "./routes/vms/templates.ts";

/** The services behind pools, disks and images. A route exists only if its service is given. */
export interface StorageServices {
  readonly pools?: PoolUseCases;
  /** Without it, LUNs are only shown. */
  readonly luns?: LunUseCases;
  readonly volumePools?: VolumePoolUseCases;
  readonly networkPools?: NetworkPoolUseCases;
  readonly poolChecks?: Pick<
    PoolChecking,
    | "probe"
    | "failedChecks"
    | "isBackupsOnly"
    | "isMountPoint"
    | "assignHost"
    | "nfsMounts"
    | "removalWarning"
  >;
  readonly poolFiles?: PoolFileUseCases;
  readonly iscsiSessions?: IscsiSessionUseCases;
  readonly leases?: LeaseUseCases;
  readonly images?: ImageUseCases;
  /** Snapshots and templates. */
  readonly disks?: DiskUseCases;
  readonly trash?: TrashUseCases;
  /** Whether the shared storage answers. By default it always does. */
  readonly storage?: Responsive | undefined;
}

export function addStorageRoutes(api: RouteContext, o: StorageServices): void {
  const { endpoints, tracking, forwarder, inventory, hostUuid, vms, signer, catchUp } = api;
  const { disks, trash, storage } = o;
  if (o.pools) {
    const lookup = {
      pools: o.pools,
      luns: o.luns,
      volumePools: o.volumePools,
      networkPools: o.networkPools,
      inventory,
      hostUuid,
      forwarder,
    };
    addStorageOperations(endpoints, lookup);
    if (o.luns) addLunOperations(endpoints, { ...lookup, luns: o.luns, tracking });
    if (o.volumePools) addVolumePoolOperations(endpoints, { ...lookup, volumePools: o.volumePools });
    addIscsiOperations(endpoints, lookup);
    if (o.networkPools) {
      addNetworkPoolOperations(endpoints, { ...lookup, networkPools: o.networkPools, signer, catchUp });
    }
    if (o.poolChecks) {
      addPoolCheckOperations(endpoints, {
        ...lookup,
        ...o.poolChecks,
        signer,
        catchUp,
      });
    }
  }
  if (o.poolFiles) addPoolFileOperations(endpoints, { poolFiles: o.poolFiles, inventory, hostUuid });
  if (o.iscsiSessions) addIscsiSessionOperations(endpoints, o.iscsiSessions);
  if (o.leases) addLeaseOperations(endpoints, o.leases);
  if (o.images) addImageOperations(endpoints, { ...api, images: o.images, tracking, storage });
  if (disks) {
    addSnapshotOperations(endpoints, { disks, tracking, vms, inventory });
    addTemplateOperations(endpoints, { disks, tracking });
    addDiskOperations(endpoints, { disks, tracking });
  }
  if (trash) addTrashOperations(api, trash);
}
