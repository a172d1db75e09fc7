// SPDX-License-Identifier: GPL-2.0-or-later
import { HaService } from "./server/service.ts";
import type { OtherHosts } from "../../daemon/cluster.ts";
import type { LocalHost } from "../../daemon/local_host.ts";
import type { SharedStorage } from "../../daemon/shared_storage.ts";
import type { StartContext } from "../../daemon/start_context.ts";
import type { VmManagement } from "../../daemon/vm_management.ts";

/** Constructs high availability. It does nothing before its start. */
export function openHa(
  { config, clock, health, metrics, log }: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage & VmManagement,
): HaService {
  const { hypervisor, monitor, inventory, cluster, storage, registry, hostSettings, operations } = parts;
  return new HaService({
    self: parts.hostUuid,
    records: parts.haRecords,
    restarts: parts.vms.restarts,
    equipment: parts.equipment,
    settings: { coldStartMs: config.haColdStart },
    hypervisor,
    monitor,
    inventory,
    cluster,
    storage,
    registry,
    hostSettings,
    operations,
    clock,
    health,
    metrics,
    log,
  });
}
