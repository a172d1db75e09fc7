// SPDX-License-Identifier: GPL-2.0-or-later
import { tapOf } from "../../../../domain_xml/managed_nics.ts";
import { bridgeOf } from "../../../../model/network.ts";
import type { Network } from "../../schema/networks.ts";
import {
  clashingRoute,
  type Facts,
  foreignDevice,
  hasAddress,
  hasIpv6,
  isOurs,
  type Link,
  linkNamed,
  misfit,
} from "../facts.ts";
import { DEVICE_GROUP, PEER_PREFIX, type Plan, UPLINK_PREFIX, VXLAN_PORT } from "../plan.ts";
import { GATEWAY_INDEX, GATEWAY_LINK_LOCAL, gatewayMac, subnetsOf } from "../../model/addresses.ts";
import type { Neighbour } from "../host_devices.ts";

/** A bridge without a fixed address takes the lowest one of its ports. */
const HIGHEST_MAC = "fe:ff:ff:ff:ff:ff";
const FLOOD_MAC = "00:00:00:00:00:00";

/** The `ip -batch` lines that remove the devices of deleted networks. */
export function removals({ networks }: Plan, { links }: Facts): readonly string[] {
  const names = new Set(networks.map(({ name }) => name));
  return links.filter((link) =>
    isOurs(link) && !link.ifname.startsWith(PEER_PREFIX) &&
    !names.has(link.ifname.slice(UPLINK_PREFIX.length))
  ).map(({ ifname }) => `link delete dev ${ifname}`);
}

/**
 * The `ip -batch` lines that create or repair a network's devices. None if all is well.
 * @param callsNetfilter see Tracking in rules/syntax.ts
 */
export function deviceCommands(
  network: Network,
  plan: Plan,
  facts: Facts,
  callsNetfilter: boolean,
): string[] {
  if (foreignDevice(network, facts)) return [];
  const { name, driver, mtu, id } = network, local = plan.hosts[plan.self] ?? "";
  const bridge = bridgeOf(name), uplink = UPLINK_PREFIX + name, peer = PEER_PREFIX + name;
  const lines: string[] = [];
  const configure = (device: string, link: Link | undefined, mtu: number, master?: string): void => {
    const isUp = link?.flags.includes("UP");
    if (!isUp && hasIpv6(facts)) lines.push(`link set dev ${device} addrgenmode none`);
    if (link?.mtu !== mtu) lines.push(`link set dev ${device} mtu ${mtu}`);
    if (master && link?.master !== master) lines.push(`link set dev ${device} master ${master}`);
    if (!isUp) lines.push(`link set dev ${device} up`);
  };

  const own = linkNamed(facts, bridge);
  if (!own) {
    const mac = gatewayMac(network);
    lines.push(`link add name ${bridge} address ${mac} group ${DEVICE_GROUP} type bridge mcast_snooping 0`);
  }
  if (callsNetfilter && !own?.linkinfo?.info_data?.nf_call_iptables) {
    lines.push(`link set dev ${bridge} type bridge nf_call_iptables 1 nf_call_ip6tables 1`);
  }
  configure(bridge, own, mtu);

  const gateways = driver !== "overlay" ? [] : subnetsOf(network).flatMap((subnet) => {
    const addresses = [subnet.at(GATEWAY_INDEX), ...subnet.family === 6 ? [GATEWAY_LINK_LOCAL] : []];
    return subnet.family === 6 && !hasIpv6(facts) ? [] : addresses.map((address) => ({ address, subnet }));
  });
  const isClashing = clashingRoute(network, facts) !== undefined;
  for (const { address, subnet: { prefix, family } } of gateways) {
    const what = `${address}/${prefix} dev ${bridge}`, has = hasAddress(own, address);
    if (isClashing && has) lines.push(`address delete ${what}`);
    if (!isClashing && !has) lines.push(`address replace ${what}${family === 6 ? " nodad" : ""}`);
  }

  // libvirt sets a tap up only after it has attached it, so this never interferes with a start.
  const loose = new Set(
    facts.links.filter((tap) => !tap.master && tap.flags.includes("UP")).map((l) => l.ifname),
  );
  for (const port of plan.ports.filter((port) => port.network === name)) {
    const tap = tapOf(name, port.mac);
    if (loose.has(tap)) lines.push(`link set dev ${tap} master ${bridge}`);
  }

  if (misfit(network, facts, local) || driver === "overlay" && !local) return lines;
  let link = linkNamed(facts, uplink);
  const data = link?.linkinfo?.info_data, device = `name ${uplink} group ${DEVICE_GROUP}`;
  const { creation, isRight } = {
    overlay: {
      creation: `${device} type vxlan id ${id} local ${local} dstport ${VXLAN_PORT}`,
      isRight: data?.id === id && data.local === local,
    },
    vlan: {
      creation: `link ${network.uplink} ${device} type vlan id ${network.vlan}`,
      isRight: data?.id === network.vlan && link?.link === network.uplink,
    },
    bridge: {
      creation: `${device} type veth peer name ${peer} address ${HIGHEST_MAC} group ${DEVICE_GROUP}`,
      isRight: link?.link === peer,
    },
  }[driver];
  if (!isRight) {
    lines.push(...link ? [`link delete dev ${uplink}`] : [], `link add ${creation}`);
    link = undefined;
  }
  configure(uplink, link, mtu, bridge);
  // A port with a smaller MTU would lower that of the host's bridge.
  const theirs = linkNamed(facts, network.uplink)?.mtu ?? mtu;
  if (driver === "bridge") configure(peer, link && linkNamed(facts, peer), theirs, network.uplink);
  return lines;
}

/** The `bridge -batch` lines that make an overlay send to exactly the other hosts. */
export function floodCommands(
  device: string,
  { hosts, self }: Plan,
  entries: readonly Neighbour[],
): readonly string[] {
  const wanted = new Set(Object.entries(hosts).flatMap(([host, address]) => host !== self && address || []));
  const flooded = new Set(entries.filter(({ mac }) => mac === FLOOD_MAC).map(({ dst }) => dst));
  return [
    ...[...wanted.difference(flooded)].map((dst) => `fdb append ${FLOOD_MAC} dev ${device} dst ${dst}`),
    ...entries.filter(({ dst }) => dst && !wanted.has(dst))
      .map(({ mac, dst }) => `fdb delete ${mac} dev ${device} dst ${dst}`),
  ];
}

/** The `ip -batch` lines that pin the MACs of published guests: the gateway's ARP stays on its host. */
export function neighbourCommands(
  network: Plan["networks"][number],
  entries: readonly Neighbour[],
): readonly string[] {
  const { name, published = [] } = network;
  const subnets = published.length > 0 ? subnetsOf(network) : [];
  const wanted = new Set(
    published.flatMap(([index, mac]) => subnets.map((subnet) => `${subnet.at(index)} lladdr ${mac}`)),
  );
  const present = new Set(entries.map(({ dst, mac }) => `${dst} lladdr ${mac}`));
  return [
    ...Array.from(present.difference(wanted), (entry) => `neighbour delete ${entry} dev ${bridgeOf(name)}`),
    ...Array.from(
      wanted.difference(present),
      (entry) => `neighbour replace ${entry} dev ${bridgeOf(name)} nud permanent`,
    ),
  ];
}
