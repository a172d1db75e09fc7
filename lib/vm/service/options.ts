// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { BaseRecords } from "../../registry/base_record.ts";
import type { HaRecords } from "../../registry/ha_records.ts";
import type { HostRecords } from "../../registry/host_record.ts";
import type { HostSettingsRecords } from "../../registry/host_settings.ts";
import type { Journal } from "../../registry/journal.ts";
import type { LunRecords } from "../../registry/lun_record.ts";
import type { MigrationRecords } from "../../registry/migration_record.ts";
import type { NameRecords } from "../../registry/name_record.ts";
import type { DiskRecords, VmRecords } from "../../registry/ownership.ts";
import type { Registry } from "../../registry/registry.ts";
import type { SecretDefinitions } from "../../registry/secret_definitions.ts";
import type { SignsOfLife } from "../../registry/signs_of_life.ts";
import type { Clock } from "../../std/clock.ts";
import type { FaultHook } from "../../std/fault.ts";
import type { Timers } from "../../std/timers.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { EndLog } from "../guest/end_log.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import type { MigrationPeers } from "../interfaces/migration_peers.ts";
import type { OtherHosts } from "../interfaces/other_hosts.ts";
import type { LastOwners } from "../ownership/last_owners.ts";
import type { RemoteVms } from "../ownership/remote_vms.ts";
import type { SavedAssociations } from "../../registry/saved_associations.ts";
import type { TrackWork } from "../streams/streams.ts";

/** Dependencies of the VM service. `fault` is called at each named step of a change. */
export interface VmServiceOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly equipment: Equipment;
  readonly hooks: VmHooks;
  readonly platform: ClusterPlatform;
  readonly inventory: Inventory;
  readonly storage: Storage;
  readonly registry: Registry;
  readonly journal: Journal;
  readonly secrets: SecretDefinitions;
  readonly trashSecrets: SecretDefinitions;
  readonly diskRecords: DiskRecords;
  readonly lastOwners?: LastOwners | undefined;
  readonly vmRecords: VmRecords;
  readonly nameRecords: NameRecords;
  readonly remoteVms: RemoteVms;
  readonly hostRecords: Pick<HostRecords, "read">;
  readonly hostSettings: HostSettingsRecords;
  readonly baseRecords: BaseRecords;
  readonly lunRecords: LunRecords;
  readonly haRecords?: HaRecords | undefined;
  /** See GuestLeases. */
  readonly hasOlderHosts?: (() => boolean) | undefined;
  readonly savedAssociations?: SavedAssociations | undefined;
  readonly ends?: EndLog | undefined;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
  readonly signs: SignsOfLife;
  readonly migrations: MigrationRecords;
  /** For tests with a GnuTLS that renews its keys after fewer records. */
  readonly rekeyRecords?: number | undefined;
  readonly peers: MigrationPeers;
  /** Without it, no workflow starts a VM on another host. */
  readonly others?: OtherHosts | undefined;
  readonly track?: TrackWork | undefined;
  /** The local file that keeps the debts of OwedGuests over a restart. */
  readonly debtFile?: string | undefined;
  readonly clock: Clock;
  /** For the waits of workflows and of OwedGuests. */
  readonly timers?: Timers | undefined;
  readonly log: Logger;
  readonly health?: Health | undefined;
  readonly fault?: FaultHook | undefined;
}
