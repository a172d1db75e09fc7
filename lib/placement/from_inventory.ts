// SPDX-License-Identifier: GPL-2.0-or-later
import { enumName, HostState } from "../model/enums.ts";
import type { Host } from "../model/host.ts";
import type { HostCondition } from "../model/host_condition.ts";
import { type HostSettings, maintenanceReason } from "../model/host_settings.ts";
import { NO_RULES, rulesOf } from "../model/placement_rules.ts";
import { type MigrationObstacle, vcpus, type VmInfo } from "../model/vm.ts";
import type { PlacementHost, Resident } from "./facts.ts";

/** A host of the inventory. */
type KnownHost = Host & { readonly conditions?: readonly HostCondition[] | undefined };

/** A host of the inventory for the placement. It is closed unless it is active, in order and in service. */
export function placementHost(host: KnownHost, settings: HostSettings = {}): PlacementHost {
  const { uuid, def: { name, cpuarch, cpudef }, resources } = host;
  const { tags, failureDomain } = settings;
  const closed = whyClosed(host, settings);
  return { uuid, name, arch: cpuarch.arch, cpus: vcpus(cpudef), resources, closed, tags, failureDomain };
}

/** Those VMs of the inventory that have rules. */
export function residentsOf(vms: Iterable<VmInfo>): Resident[] {
  const residents: Resident[] = [];
  for (const { uuid, name, host, custom } of vms) {
    const rules = rulesOf(custom);
    if (rules !== NO_RULES) residents.push({ uuid, name, host, rules });
  }
  return residents;
}

function whyClosed(
  { cstate, conditions = [] }: KnownHost,
  { maintenance }: HostSettings,
): MigrationObstacle | undefined {
  if (maintenance) return { code: "maintenance", message: maintenanceReason(maintenance) };
  if (cstate !== HostState.active) {
    const message = `it is not active but ${enumName(HostState, cstate)}; Serf and virtxd have to run there`;
    return { code: "inactive", message };
  }
  return conditions[0] && { code: "away", message: conditions[0].reason };
}
