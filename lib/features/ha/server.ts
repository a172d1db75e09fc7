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
import type { FencingUseCases, HaUseCases } from "./server/use_cases.ts";

export const haFeature: ServerFeature<{ readonly ha: HaUseCases; readonly fencing: FencingUseCases }> = {
  capabilities: ["ha", "ha_tpm"],

  open(host) {
    const ha = host.resources.use(createHaService(host));
    const fencing = openFencing(host, ha);
    host.apiPorts.watchHa = (watcher) => ha.watch(watcher);
    host.apiPorts.haPolicyOf = async (vm) =>
      (await ha.glance(vm)).vms.find(({ uuid }) => uuid === vm)?.policy;
    host.apiPorts.powerSwitchOf = powerSwitchOf;
    host.on("started", () => ha.start());
    // A VM that it claimed now would wait for the next virtxd.
    host.on("stopping", () => ha[Symbol.dispose]());
    return { ha, fencing };
  },

  addRoutes({ endpoints, signer, catchUp }, { ha, fencing }) {
    addHaOperations(endpoints, ha, fencing);
    addFencingOperations(endpoints, { fencing, signer, catchUp });
  },
};

function createHaService({ core, context }: FeatureHost): HaService {
  const { config, clock, health, metrics, log } = context;
  const { hypervisor, monitor, inventory, cluster, storage, registry, hostSettings, operations } = core;
  return new HaService({
    self: core.hostUuid,
    records: core.haRecords,
    restarts: core.vms.restarts,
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
