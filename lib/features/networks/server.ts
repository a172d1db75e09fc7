// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Managed networks: overlays, VLANs and bridges with address management, DHCP, DNS, NAT and a VM firewall.
 *
 * Networks and firewall groups are cluster objects, which server/administration.ts checks and changes. On
 * each host, host_networks.ts claims addresses for its VMs and turns all that into a plan (host_plan.ts).
 * A separate privileged process, server/agent/, enforces the plan with ip, nft and dnsmasq, and keeps
 * doing so while the daemon is down.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { addNetworkOperations } from "./routes/networks.ts";
import { Networks } from "./server/networks.ts";
import { FIREWALLS, NETWORKS } from "./server/objects.ts";

export const networksFeature: ServerFeature<Networks> = {
  capabilities: ["networks"],
  objectKinds: [
    { id: "NetworkObject", kind: NETWORKS, problemOf: (networks, name) => networks.whyNot(name) },
    { id: "FirewallObject", kind: FIREWALLS },
  ],

  open({ core, context, apiPorts, resources, every, on }) {
    const { kinds, store, libc, monitor, inventory, cluster, hosts, registry, storage, vms, hooks } = core;
    let isRecovered = false;
    const networks = new Networks({
      networks: kinds.of(NETWORKS),
      firewalls: kinds.of(FIREWALLS),
      search: (id, isVm) => vms.index.search({ ids: [id], isVm }),
      isUnsure: () => !isRecovered || (cluster.unsure ?? hosts.unsure) !== undefined,
      testRoot: context.directories.testRoot,
      health: context.health,
      log: context.log,
      store,
      libc,
      monitor,
      inventory,
      cluster,
      registry,
      storage,
    });
    hooks.networks = networks;
    hooks.attachSteps.push((vm, xml, cannot, mode) => networks.admit(vm, xml, cannot, mode));
    apiPorts.networks = networks;
    on("recovered", () => isRecovered = true);
    on("started", () => networks.wake(true));
    every(5_000, "follow the networks", () => networks.wake());
    return resources.use(networks);
  },

  addRoutes({ endpoints, inventory, hostUuid, forwarder }, networks) {
    addNetworkOperations(endpoints, { networks, inventory, hostUuid, forwarder });
  },
};
