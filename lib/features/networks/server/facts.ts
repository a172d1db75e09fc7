// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { bridgeOf } from "../../../model/network.ts";
import { Subnet } from "../../../model/definition/subnet.ts";
import type { Network } from "../schema/networks.ts";
import { DEVICE_GROUP, PEER_PREFIX, UPLINK_PREFIX } from "./plan.ts";
import { subnetsOf } from "../model/addresses.ts";

/** A device. Hosts exchange this, with the field names of `ip -json -details address`. */
const LinkSchema = z.object({
  ifname: z.string(),
  ifindex: z.int(),
  mtu: z.int(),
  flags: z.array(z.string()),
  group: z.string().optional(),
  master: z.string().optional(),
  link: z.string().nullish(),
  linkinfo: z.object({
    info_kind: z.string().optional(),
    info_data: z.object({
      id: z.unknown().optional(),
      local: z.string().optional(),
      local6: z.string().optional(),
      nf_call_iptables: z.unknown().optional(),
    }).optional(),
  }).optional(),
  inet6_addr_gen_mode: z.string().optional(),
  addr_info: z.array(z.object({ local: z.string().optional() })).default([]),
});
export type Link = z.output<typeof LinkSchema>;

export const FactsSchema = z.object({
  links: z.array(LinkSchema),
  /** The host's own routes and addresses, without default routes. */
  routes: z.array(z.string().refine(Subnet.parse)),
});
export type Facts = z.output<typeof FactsSchema>;

export function isOurs({ group, ifname }: Pick<Link, "group" | "ifname">): boolean {
  return group === DEVICE_GROUP && /^vt[xup]\./.test(ifname);
}

export function linkNamed({ links }: Facts, name: string): Link | undefined {
  return links.find(({ ifname }) => ifname === name);
}

export function hasAddress(link: Link | undefined, address: string): boolean {
  return link?.addr_info.some(({ local }) => local === address) ?? false;
}

export function hasIpv6(facts: Facts): boolean {
  return hasAddress(linkNamed(facts, "lo"), "::1");
}

/** The largest MTU that a host can carry, if that is known. @param address the host's own in the cluster */
export function largestMtu({ driver, uplink }: Network, facts: Facts, address: string): number | undefined {
  if (driver !== "overlay") return linkNamed(facts, uplink)?.mtu;
  const link = facts.links.find((link) => hasAddress(link, address));
  return link && link.mtu - (address.includes(":") ? 70 : 50);
}

/** Each network is compared with the same routes. */
const PARSED_ROUTES = new WeakMap<readonly string[], readonly Subnet[]>();

/** A route of the host that an overlay's gateway would compete with. */
export function clashingRoute(network: Network, { routes }: Facts): string | undefined {
  const subnets = network.driver === "overlay" ? subnetsOf(network) : [];
  const parsed = PARSED_ROUTES.getOrInsertComputed(routes, () => routes.map((route) => new Subnet(route)));
  return routes[parsed.findIndex((route) => subnets.some((subnet) => subnet.overlaps(route)))];
}

/** A device of somebody else that has a name which the network needs. */
export function foreignDevice({ name }: Network, { links }: Facts): string | undefined {
  const names = [bridgeOf(name), UPLINK_PREFIX + name, PEER_PREFIX + name];
  return links.find((link) => names.includes(link.ifname) && !isOurs(link))?.ifname;
}

/** Why a host cannot have a network. */
export function misfit(network: Network, facts: Facts, address: string): string | undefined {
  const { driver, uplink, vlan, mtu } = network, link = linkNamed(facts, uplink);
  const foreign = foreignDevice(network, facts), route = clashingRoute(network, facts);
  if (foreign) return `the device ${foreign} exists, and virtxd did not create it`;
  if (route) return `the subnet overlaps the host's route to ${route}`;
  if (driver === "overlay" && network.subnet6 && !hasIpv6(facts)) return "IPv6 is disabled";
  if (driver !== "overlay" && !link) return `there is no device ${uplink}`;
  if (driver === "bridge" && link?.linkinfo?.info_kind !== "bridge") return `${uplink} is not a Linux bridge`;
  if (driver === "vlan") {
    // A VLAN device would take those frames from the master, which may have the host's address in that VLAN.
    if (link?.master) return `${uplink} is a port of ${link.master}; use that as the uplink`;
    const used = facts.links.find(({ link, linkinfo, ifname }) =>
      link === uplink && linkinfo?.info_kind === "vlan" && linkinfo.info_data?.id === vlan &&
      ifname !== UPLINK_PREFIX + network.name
    );
    if (used) return `${used.ifname} already has VLAN ${vlan} on ${uplink}`;
  }
  const most = largestMtu(network, facts, address) ?? mtu;
  return mtu > most
    ? `${uplink || "the cluster network"} carries an MTU of at most ${most}, not ${mtu}`
    : undefined;
}

/** Leaves out the devices of other networks, so that checking all networks takes linear time. */
export function factsByNetwork({ links, routes }: Facts): (network: string) => Facts {
  // Two networks can compete for a VLAN.
  const owned = Map.groupBy(
    links,
    (link) =>
      isOurs(link) && link.linkinfo?.info_kind !== "vlan" ? link.ifname.slice(UPLINK_PREFIX.length) : "",
  );
  return (network) => ({ routes, links: [...owned.get(network) ?? [], ...owned.get("") ?? []] });
}

export function addressesOf({ links }: Facts): readonly string[] {
  return links.flatMap(({ addr_info }) => addr_info.flatMap(({ local }) => local ?? []));
}
