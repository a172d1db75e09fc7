// SPDX-License-Identifier: GPL-2.0-or-later
import type { CaUseCases } from "../../lib/api/routes/cluster/ca.ts";
import type { DefaultsUseCases } from "../../lib/api/routes/defaults.ts";
import type { ServedKind } from "../../lib/api/routes/objects.ts";
import type { ImageUseCases } from "../../lib/api/routes/vms/images.ts";
import type { AuditTrail } from "../../lib/access/audit_trail.ts";
import type { ApiOptions } from "../../lib/api/app.ts";
import type { LeaseUseCases } from "../../lib/api/routes/leases.ts";
import type { ProblemUseCases } from "../../lib/api/routes/problems.ts";
import type { SchedulingUseCases } from "../../lib/api/routes/placement.ts";
import type { RecertificationUseCases } from "../../lib/api/routes/cluster/recertifying.ts";
import type { SecuringUseCases } from "../../lib/api/routes/cluster/securing.ts";
import type { Auditing } from "../../lib/api/pipeline/auditing.ts";
import type { NetworkPoolUseCases } from "../../lib/api/routes/storage/storage.ts";
import type { Admission } from "../../lib/cluster/admission.ts";
import { featureRoutes } from "../../lib/daemon/open_features.ts";
import { BACKUP_JOBS, BACKUP_TARGETS } from "../../lib/features/backups/server/objects.ts";
import { SERVER_FEATURES } from "../../lib/features/server.ts";
import { SNAPSHOT_JOBS } from "../../lib/features/snapshot_jobs/schema/job.ts";
import { DEFAULTS } from "../../lib/registry/defaults.ts";
import { HOST_SETTINGS } from "../../lib/registry/host_settings.ts";
import type { ObjectKinds } from "../../lib/registry/object_kinds.ts";
import { STACKS } from "../../lib/registry/stacks.ts";
import { VOLUME_POOLS } from "../../lib/registry/volume_pool_record.ts";
import type { ConsoleUseCases } from "../../lib/vm/guest/consoles.ts";
import type { ScreenUseCases } from "../../lib/vm/guest/screens.ts";
import type { StackUseCases } from "../../lib/api/routes/stacks.ts";
import type { UsageUseCases } from "../../lib/api/routes/usage.ts";
import type { DiskUseCases } from "../../lib/vm/interfaces/disk_use_cases.ts";
import type {
  HostUseCases,
  IscsiSessionUseCases,
  LunUseCases,
  MigrationTargetUseCases,
  PoolUseCases,
  TrashUseCases,
} from "../../lib/vm/interfaces/use_cases.ts";
import type { VolumePoolUseCases } from "../../lib/vm/interfaces/volume_pools.ts";
import type { RemoteVms } from "../../lib/vm/ownership/remote_vms.ts";

/**
 * The routes of all features, without their services.
 * @param members what the test needs of any feature's service
 */
export function featureSurfaces(members: object = {}) {
  const service = {
    targets: () => Promise.resolve({ list: () => [] }),
    senders: () => [],
    jobs: { kind: SNAPSHOT_JOBS },
    ha: {},
    fencing: {},
    history: {
      isRecording: () => false,
      pool() {},
      series: () => Promise.resolve({ firstMinute: 0, rows: [] }),
    },
    objects: {
      backupJobs: { kind: BACKUP_JOBS },
      backupTargets: { kind: BACKUP_TARGETS },
      forwards: { of: () => Promise.resolve(undefined) },
    },
    ...members,
  };
  const kinds = { of: (kind: unknown) => ({ kind }) } as unknown as ObjectKinds;
  return SERVER_FEATURES.map((feature) => featureRoutes(feature, service, kinds));
}

/** The parts that add operations to the API, for tests of its surface. No operation is carried out. */
export const ALL_PARTS = {
  problems: { list: () => Promise.resolve([]) } as unknown as ProblemUseCases,
  features: featureSurfaces(),
  leases: {} as LeaseUseCases,
  scheduling: {
    hostSettings: { kind: HOST_SETTINGS, all: () => Promise.resolve(new Map()) },
    platform: { cpu: () => Promise.resolve({ hosts: [], skipped: [] }) },
  } as unknown as SchedulingUseCases,
  trash: {} as TrashUseCases,
  images: {} as ImageUseCases,
  disks: {
    snapshots: () => Promise.resolve({ list: () => Promise.resolve({ items: [], unfinished: false }) }),
  } as unknown as DiskUseCases,
  pools: {} as PoolUseCases,
  iscsiSessions: {} as IscsiSessionUseCases,
  luns: {} as LunUseCases,
  volumePools: {} as VolumePoolUseCases,
  networkPools: { paths: [] as readonly string[] } as NetworkPoolUseCases,
  poolChecks: {
    isBackupsOnly: () => Promise.resolve(false),
    isMountPoint: () => Promise.resolve(false),
    assignHost: () => Promise.resolve(),
    probe: () => Promise.reject(new Error("no pool is checked")),
    failedChecks: { read: () => Promise.resolve([]), replace: () => Promise.resolve() },
  },
  poolFiles: {
    list: () => Promise.reject(new Error("no pool is listed")),
    trash: () => Promise.reject(new Error("no orphan is deleted")),
  },
  mappings: () => Promise.reject(new Error("no mapping is read")),
  defaults: { kind: DEFAULTS } as DefaultsUseCases,
  objects: [
    { id: "VolumePoolObject", objects: { kind: VOLUME_POOLS } },
    { id: "HostSettingsObject", objects: { kind: HOST_SETTINGS } },
  ] as unknown as ServedKind[],
  dump: () => Promise.reject(new Error("no guest is dumped")),
  hosts: {} as HostUseCases,
  arrivals: {} as MigrationTargetUseCases,
  consoles: {} as ConsoleUseCases,
  remoteVms: {} as RemoteVms,
  stacks: { members: { kind: STACKS } } as StackUseCases,
  usage: {} as UsageUseCases,
  screens: {} as ScreenUseCases,
  admission: {} as Admission,
  ca: { signers: { any() {} }, authority: {} } as unknown as CaUseCases,
  recertification: {} as RecertificationUseCases,
  securing: {} as SecuringUseCases,
  audit: {
    trail: {} as AuditTrail,
    auditing: { begin: () => Promise.resolve(), end() {} } as unknown as Auditing,
  },
} satisfies Partial<ApiOptions>;
