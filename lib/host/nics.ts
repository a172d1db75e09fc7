// SPDX-License-Identifier: GPL-2.0-or-later
import { showDomain } from "../domain_xml/show.ts";
import { staticAddresses } from "../model/definition/cloud_init.ts";
import { BRIDGE_PREFIX, networkOf } from "../model/network.ts";
import type { Vmdef } from "../model/vm.ts";
import type { ManagedNic } from "../wire/nics.ts";

/** A VM's NIC, if it is on a managed network. A static address for cloud-init counts as its `ip`. */
export function managedNic({ nets, cloud_init = {} }: Vmdef, at: number): ManagedNic | undefined {
  const net = nets[at], network = net && networkOf(net);
  if (!net || !network) return undefined;
  const statics = at === 0 ? staticAddresses(cloud_init).map((cidr) => cidr.replace(/\/.*/, "")) : [];
  const ip = net.ip || statics.find((one) => !one.includes(":"));
  const guest_ips = statics.filter((one) => one !== ip);
  return {
    network,
    mac: net.mac,
    ip,
    firewall: net.firewall ?? [],
    ...net.extra_ips?.length && { extra_ips: net.extra_ips },
    ...guest_ips.length > 0 && { guest_ips },
  };
}

/** The managed NICs of a definition. One that has none is not parsed. */
export function managedNicsIn(xml: string = ""): readonly ManagedNic[] {
  if (!xml.includes(BRIDGE_PREFIX)) return [];
  const { def } = showDomain("", xml);
  return def.nets.flatMap((_, at) => managedNic(def, at) ?? []);
}

/** The networks and firewall groups that a definition names, as IDs for the index of definitions. */
export function networkIdsIn(xml?: string): readonly string[] {
  return managedNicsIn(xml).flatMap(({ network, firewall }) => [
    `network ${network}`,
    ...firewall.map((name) => `firewall ${name}`),
  ]);
}
