// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../cluster/cluster.ts";
import type { HostEntry, Inventory } from "../../../cluster/inventory/inventory.ts";
import { FIREWALL_POLICIES } from "./objects.ts";

interface Hosts {
  readonly inventory: Inventory;
  readonly cluster: Pick<Cluster, "member">;
  readonly monitor: { readonly uuid: string };
}

/** The hosts of 0.3. Still older ones run no VM on a managed network. */
export function olderHosts({ inventory, cluster, monitor }: Hosts): readonly HostEntry[] {
  return [...inventory.hosts()].filter(({ uuid }) => {
    const capabilities = cluster.member(uuid)?.peer.capabilities;
    return uuid !== monitor.uuid && capabilities?.has("networks") && !capabilities.has(FIREWALL_POLICIES);
  });
}
