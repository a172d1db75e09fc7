// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * High availability: restarts a VM on another host once its own is proven dead.
 *
 * server/loop.ts feeds what server/observe/ sees into model/decide/, a pure function, and hands its actions
 * to server/execute/. model/simulate/ runs the same function against simulated hosts. The proof is an expired
 * lease, or one from server/fence/: a BMC, Ceph's blocklist or an administrator. Leases and the records of
 * desired states belong to the core, because every start and stop must honour them.
 */
import type { FeatureHost, ServerFeature } from "../../daemon/feature.ts";
import { addFencingOperations } from "./routes/fencing.ts";
import { addHaOperations } from "./routes/ha.ts";
import { powerSwitchOf } from "./server/fence/power_switch.ts";
import { openFencing } from "./server/fencing.ts";
import { HaService } from "./server/service.ts";
import type { FencingUseCases } from "./server/use_cases.ts";
import { haAssociations } from "./server/associations.ts";
import { GapReports } from "../../scheduler/jobs/gap_reports.ts";
import type { Leases } from "../../lease/leases.ts";

export const haFeature: ServerFeature<
  { readonly ha: HaService; readonly fencing: FencingUseCases; readonly leases: Leases }
> = {
  open(host) {
    const ha = host.resources.use(createHaService(host));
    const fencing = openFencing(host, ha);
    host.apiPorts.watchHa = (watcher) => ha.watch(watcher);
    host.apiPorts.haPolicyOf = async (vm) =>
      (await ha.glance(vm)).vms.find(({ uuid }) => uuid === vm)?.policy;
    host.apiPorts.powerSwitchOf = powerSwitchOf;
    reportLostPolicies(host);
    host.on("started", () => ha.start());
    // A VM that it claimed now would wait for the next virtxd.
    host.on("stopping", () => ha[Symbol.dispose]());
    return { ha, fencing, leases: host.core.storage.leases };
  },

  associations: ({ haRecords }, { ha }) => [haAssociations(haRecords, ha)],

  addRoutes({ endpoints, signer, catchUp }, { ha, fencing, leases }) {
    addHaOperations(endpoints, ha, fencing, leases);
    addFencingOperations(endpoints, { fencing, signer, catchUp });
  },
};

function reportLostPolicies({ core, context, every }: FeatureHost): void {
  const reports = new GapReports(context.health);
  const code = "ha_not_restored";
  const reason = "it had high availability before its restore or switchover, which could not be enabled here";
  every(15_000, "look for VMs that have lost high availability", () => {
    const vms = core.vms.primitives.associations.lacking("ha").keys();
    reports.replace(code, new Map(vms.map((vm) => [vm, { code, subject: `vm:${vm}`, reason }])));
  });
}

function createHaService({ core, context }: FeatureHost): HaService {
  const { config, clock, health, metrics, log } = context;
  const { hypervisor, monitor, inventory, cluster, storage, registry, hostSettings, operations } = core;
  return new HaService({
    self: core.hostUuid,
    records: core.haRecords,
    restarts: core.vms.restarts,
    associations: core.vms.primitives.associations,
    equipment: core.equipment,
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
