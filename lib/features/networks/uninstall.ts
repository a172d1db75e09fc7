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
];

/** Whether the network agent has ever had a plan on this host. */
async function hasAgent(): Promise<boolean> {
  return await readIfAny(agentPaths().plan) !== undefined;
}

function isOfNic({ field }: { readonly field: string }): boolean {
  return field.startsWith("nets");
}
