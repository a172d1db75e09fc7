// SPDX-License-Identifier: GPL-2.0-or-later
import type { CaUseCases } from "../../lib/api/routes/cluster/ca.ts";
import type { DefaultsUseCases } from "../../lib/api/routes/defaults.ts";
import type { ServedKind } from "../../lib/api/routes/objects.ts";
import type { ImageUseCases } from "../../lib/api/routes/vms/images.ts";
import type { AuditTrail } from "../../lib/access/audit_trail.ts";
import type { ApiOptions } from "../../lib/api/app.ts";
import type { FencingUseCases } from "../../lib/features/ha/routes/fencing.ts";
import type { LeaseUseCases } from "../../lib/api/routes/leases.ts";
import type { NotifyUseCases } from "../../lib/features/notifications/routes/targets.ts";
import type { ProblemUseCases } from "../../lib/api/routes/problems.ts";
import type { SchedulingUseCases } from "../../lib/api/routes/placement.ts";
import type { RecertificationUseCases } from "../../lib/api/routes/cluster/recertifying.ts";
import type { SecuringUseCases } from "../../lib/api/routes/cluster/securing.ts";
import type { Auditing } from "../../lib/api/pipeline/auditing.ts";
import type { NetworkPoolUseCases } from "../../lib/api/routes/storage/storage.ts";
import type { Admission } from "../../lib/cluster/admission.ts";
import type { HaUseCases } from "../../lib/features/ha/server/use_cases.ts";
import type { OffsiteUseCases } from "../../lib/features/backups/routes/targets.ts";
import type { Networks } from "../../lib/features/networks/server/networks.ts";
import { BACKUP_JOBS, BACKUP_TARGETS } from "../../lib/features/backups/server/objects.ts";
import { HOST_SETTINGS } from "../../lib/registry/host_settings.ts";
import { FIREWALLS, NETWORKS } from "../../lib/features/networks/server/objects.ts";
import { NOTIFY_TARGETS } from "../../lib/features/notifications/server/objects.ts";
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

/** The parts that add operations to the API, for tests of its surface. No operation is carried out. */
export const ALL_PARTS = {
  problems: { list: () => Promise.resolve([]) } as unknown as ProblemUseCases,
  notify: {
    targets: () => Promise.resolve({ list: () => [] }),
    senders: () => [],
  } as unknown as NotifyUseCases,
  leases: {} as LeaseUseCases,
  fencing: {} as FencingUseCases,
  ha: { watch: () => new DisposableStack() } as unknown as HaUseCases,
  scheduling: {
    hostSettings: { all: () => Promise.resolve(new Map()) },
    platform: { cpu: () => Promise.resolve({ hosts: [], skipped: [] }) },
  } as unknown as SchedulingUseCases,
  trash: {} as TrashUseCases,
  images: {} as ImageUseCases,
  disks: {} as DiskUseCases,
  backups: {} as OffsiteUseCases,
  pools: {} as PoolUseCases,
  iscsiSessions: {} as IscsiSessionUseCases,
  luns: {} as LunUseCases,
  volumePools: {} as VolumePoolUseCases,
  networkPools: { paths: [] as readonly string[] } as NetworkPoolUseCases,
  poolProbe: () => Promise.reject(new Error("no pool is checked")),
  mappings: () => Promise.reject(new Error("no mapping is read")),
  defaults: {} as DefaultsUseCases,
  networks: {} as Networks,
  objects: [
    { id: "NetworkObject", objects: { kind: NETWORKS } },
    { id: "FirewallObject", objects: { kind: FIREWALLS } },
    { id: "VolumePoolObject", objects: { kind: VOLUME_POOLS } },
    { id: "BackupJobObject", objects: { kind: BACKUP_JOBS } },
    { id: "BackupTargetObject", objects: { kind: BACKUP_TARGETS } },
    { id: "HostSettingsObject", objects: { kind: HOST_SETTINGS } },
    { id: "NotifyTargetObject", objects: { kind: NOTIFY_TARGETS } },
  ] as unknown as ServedKind[],
  dump: () => Promise.reject(new Error("no guest is dumped")),
  hosts: {} as HostUseCases,
  arrivals: {} as MigrationTargetUseCases,
  consoles: {} as ConsoleUseCases,
  stacks: {} as StackUseCases,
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
