// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Managed networks: overlays, VLANs and bridges with address management, DHCP, DNS, NAT and a VM firewall.
 *
 * Networks and firewall groups are cluster objects, which server/administration.ts checks and changes. On
 * each host, host_networks.ts claims addresses for its VMs and turns all that into a plan (host_plan.ts).
 * A separate privileged process, server/agent/, enforces the plan with ip, nft and dnsmasq, and keeps
 * doing so while the daemon is down. What users see as in force is read back from it (inspection.ts).
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { asking } from "./routes/common.ts";
import { addNetworkOperations } from "./routes/networks.ts";
import { Networks } from "./server/networks.ts";
import { ADDRESS_SETS, FIREWALLS, FORWARDS, NETWORKS } from "./server/objects.ts";
import { Groups } from "./server/groups.ts";
import { NetworkRoutes } from "./routes/common.ts";
import { addAdoptionOperation } from "./routes/adoption.ts";
import { addFirewallOperations } from "./routes/firewall.ts";
import { addForwardOperations } from "./routes/forwards.ts";
import { networkAssociations } from "./server/associations.ts";

export const networksFeature: ServerFeature<Networks> = {
  objectKinds: [
    { id: "NetworkObject", kind: NETWORKS, problemOf: (networks, name) => networks.whyNot(name) },
    { id: "FirewallObject", kind: FIREWALLS },
    { id: "AddressSetObject", kind: ADDRESS_SETS },
    { id: "PortForwardObject", kind: FORWARDS },
  ],

  open({ core, context, apiPorts, resources, every, on }) {
    const { kinds, store, libc, monitor, inventory, cluster, registry, storage, vms, hooks } = core;
    let isRecovered = false;
    const networks = new Networks({
      networks: kinds.of(NETWORKS),
      firewalls: new Groups(kinds.of(FIREWALLS)),
      sets: kinds.of(ADDRESS_SETS),
      forwards: kinds.of(FORWARDS),
      hypervisor: core.hypervisor,
      ownPorts: [context.config.hostPort, ...context.config.listen.map(({ port }) => port)],
      search: (id, isVm) => vms.index.search({ ids: [id], isVm }),
      isUnsure: () => !isRecovered || core.unsure() !== undefined,
      testRoot: context.directories.testRoot,
      health: context.health,
      log: context.log,
      store,
      libc,
      monitor,
      inventory,
      cluster,
      registry,
      remoteVms: vms.primitives.remoteVms,
      storage,
    });
    hooks.networks = networks;
    hooks.attachSteps.push((vm, xml, cannot, mode) => networks.admit(vm, xml, cannot, mode));
    apiPorts.networks = networks;
    apiPorts.networkSetup = {
      names: async () => [...(await networks.objects.networks.all()).keys()],
      hindrance: async (name, mode) => await (await networks.host()).hindrance(name, mode),
      async create(name, forwarder, mode) {
        const ask = asking({ networks, inventory, hostUuid: core.hostUuid, forwarder });
        return await (await networks.administration(ask)).setNetwork(name, {}, { ...mode, mustBeNew: true });
      },
    };
    on("recovered", () => isRecovered = true);
    on("started", () => networks.wake(true));
    every(5_000, "follow the networks", () => networks.wake());
    return resources.use(networks);
  },

  associations: (_core, networks) => networkAssociations(networks),

  addRoutes(api, networks) {
    const { endpoints, inventory, hostUuid, forwarder } = api;
    const routes = new NetworkRoutes(endpoints, { networks, inventory, hostUuid, forwarder });
    addNetworkOperations(routes, api.grants);
    addFirewallOperations(routes);
    addForwardOperations(routes);
    addAdoptionOperation(routes, api);
  },
};
