// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../../cluster/cluster.ts";
import type { Inventory } from "../../../../cluster/inventory/inventory.ts";
import type { Health } from "../../../../diagnostics/health.ts";
import type { Logger } from "../../../../diagnostics/log.ts";
import type { Metrics } from "../../../../diagnostics/metrics.ts";
import type { Equipment } from "../../../../host/equipment.ts";
import type { HostMonitor } from "../../../../host/monitor.ts";
import type { Hypervisor } from "../../../../libvirt/hypervisor.ts";
import type { HaRecords } from "../../../../registry/ha_records.ts";
import type { HostSettingsRecords } from "../../../../registry/host_settings.ts";
import type { Registry } from "../../../../registry/registry.ts";
import type { Clock } from "../../../../std/clock.ts";
import type { Storage } from "../../../../storage/host/storage.ts";
import type { Restarts } from "../../../../vm/restarts.ts";
import type { Operations } from "../../../../vm/operations/operations.ts";
import type { HaSettings } from "../../model/decide/types.ts";
import type { VmAssociations } from "../../../../vm/associations/associations.ts";

/** What high availability looks at and acts through. */
export interface HaParts {
  /** The UUID of this host. */
  readonly self: string;
  readonly records: HaRecords;
  readonly hostSettings: Pick<HostSettingsRecords, "all">;
  readonly registry: Pick<Registry, "everywhere">;
  readonly storage: Pick<Storage, "disks" | "leases" | "paths" | "refusal" | "streamFiles">;
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly equipment: Pick<Equipment, "lacks">;
  readonly inventory: Inventory;
  readonly cluster: Pick<Cluster, "member" | "unsure">;
  readonly restarts: Restarts;
  readonly operations: Pick<Operations, "run">;
  /** Those that differ from the defaults. */
  readonly settings: Partial<HaSettings>;
  readonly clock: Clock;
  readonly health: Health;
  readonly associations?: Pick<VmAssociations, "forget">;
  readonly metrics: Metrics;
  readonly log: Logger;
}

/** The name of a host, or its UUID if that is not known. */
export function hostName(
  { inventory, cluster }: Pick<HaParts, "inventory" | "cluster">,
  uuid: string,
): string {
  return inventory.host(uuid)?.def.name ?? cluster.member(uuid)?.peer.name ?? uuid;
}

/** Why a host takes no part in high availability, whatever its state. Undefined if it does. */
export function whyNoHa(
  { self, cluster }: Pick<HaParts, "self" | "cluster">,
  uuid: string,
): string | undefined {
  const peer = uuid === self ? undefined : cluster.member(uuid)?.peer;
  return peer?.prototype ? "it runs openSUSE/virtx, which has no HA" : undefined;
}

/** The name of a VM, or its UUID if that is not known. */
export function vmName({ inventory }: Pick<HaParts, "inventory">, uuid: string): string {
  return inventory.vm(uuid)?.name ?? uuid;
}
