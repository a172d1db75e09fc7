// SPDX-License-Identifier: GPL-2.0-or-later
import { networkOf } from "../../model/network.ts";
import { agentPaths } from "../../model/network_agent.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { type Dependency, type Finder, namesOf } from "../../setup/uninstall/dependency.ts";

const vmsOnManagedNetworks: Finder = (host) =>
  host.vmsWhere(({ def }) => def.nets.some((net) => networkOf(net)));

export const NETWORKS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "VMs on managed networks",
    effect: "Their bridges, DHCP and firewall are removed.",
    todo: "Move the NICs to a bridge or a libvirt network, and restart the VMs for which that is pending.",
    find: async (host) => [
      ...await vmsOnManagedNetworks(host),
      ...await hasAgent() ? await host.vmsWhere(({ pending }) => pending?.some(isOfNic)) : [],
    ],
  },
  {
    matters: "libvirt",
    kind: "trace",
    what: "Bridges, dnsmasq and nftables tables of managed networks",
    find: async (host) => await hasAgent() ? namesOf(await host.get("GET /networks")) : [],
    async removeStopped(tools) {
      if (!await hasAgent()) return;
      const { removeDataPlane } = await import("./server/agent/removal.ts");
      await removeDataPlane(tools);
    },
  },
  {
    matters: "0.4.0",
    kind: "obstacle",
    what: "Extra addresses, NAT addresses, and forwards with a port list or `--nic`",
    effect: "0.4.0 refuses these settings.",
    todo: "Remove them.",
    find: async (host) => [
      ...await host.vmsWhere(({ def }) => def.nets.some((net) => net.extra_ips?.length)),
      ...namesOf(await host.get("GET /networks"), (network) => network.nat_addresses?.length),
      ...namesOf(await host.get("GET /port-forwards"), ({ ports, mac }) => ports.includes(",") || mac),
    ],
  },
  {
    matters: "0.3.0",
    kind: "warning",
    what: "VMs on managed networks",
    effect:
      "0.3.0 has no port forwards, blocking rules, named peers or a network's group. While the cluster " +
      "has blocking rules or such a group, it starts no VM on a managed network. Guests keep their last " +
      "rules until a reboot, or `nft delete table bridge virtxd-downgrade`.",
    todo: "Move those that need any of these to an upgraded host.",
    find: vmsOnManagedNetworks,
  },
  {
    matters: "0.2.0",
    kind: "obstacle",
    what: "VMs on managed networks",
    effect: "0.2.0 has none.",
    todo: "Move them to an upgraded host. Then disable `virtxd-network`, and reboot.",
    find: vmsOnManagedNetworks,
  },
];

/** Whether the network agent has ever had a plan on this host. */
async function hasAgent(): Promise<boolean> {
  return await readIfAny(agentPaths().plan) !== undefined;
}

function isOfNic({ field }: { readonly field: string }): boolean {
  return field.startsWith("nets");
}
