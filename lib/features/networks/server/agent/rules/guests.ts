// SPDX-License-Identifier: GPL-2.0-or-later
/** The bridge table. */
import { tapOf } from "../../../../../domain_xml/managed_nics.ts";
import { addressBits } from "../../../../../model/definition/cloud_init.ts";
import type { Subnet } from "../../../../../model/definition/subnet.ts";
import { GATEWAY_LINK_LOCAL, subnetsOf } from "../../../model/addresses.ts";
import type { Direction } from "../../../schema/rule_terms.ts";
import { activeNetworks, type Plan, type Port, PROBE_TYPE, UPLINK_PREFIX } from "../../plan.ts";
import { dropCounterOf, policyOf } from "../../policy.ts";
import { chainOf, groupChains, logStatement } from "./groups.ts";
import type { Relay } from "./relay.ts";
import {
  anyOf,
  block,
  BRIDGES,
  DHCP_REQUESTS,
  DISCOVERY,
  gatewayServices,
  hook,
  REJECTION_MARK,
  STATES,
  TAPS,
  type Tracking,
  UPLINKS,
} from "./syntax.ts";
import { zonesOf } from "./zones.ts";

const LISTENERS = "mld-listener-query, mld-listener-report, mld2-listener-report";
const DHCP_REPLIES = "udp sport . udp dport { 67 . 68, 547 . 546 } accept";
const REJECTIONS = `meta mark ${REJECTION_MARK} accept`;
/** QEMU announces a migrated guest by RARP. */
const RARP = "0x8035";

/** Closes ports that other tools add to our bridges. Needs the kernel module nft_meta_bridge. */
export function strayRule(way: "i" | "o"): string {
  return `${way}ifname != ${TAPS} ${way}ifname != ${UPLINKS} meta ${way}brname ${BRIDGES} drop`;
}

/**
 * Filters what guests send and receive. A tap without a port gets nothing through.
 * @param tracking undefined if no rule needs it
 */
export function guestChains(
  plan: Plan,
  relay: Relay,
  tracking: Tracking | undefined,
  closesStrays: boolean,
): readonly string[] {
  const byName = new Map(
    activeNetworks(plan).map((network) => [network.name, { network, subnets: subnetsOf(network) }]),
  );
  const taps = plan.ports.flatMap((port) => {
    const on = byName.get(port.network);
    // With a host's relay address, a guest would get the replies of other guests.
    return on && !relay.macs.has(port.mac) ? [{ ...on, port, tap: tapOf(port.network, port.mac) }] : [];
  });
  const state = (name: keyof typeof STATES): string =>
    tracking === "bridge" ? `ct state ${STATES[name][0]}` : `meta mark & ${STATES[name][1]} != 0`;

  // Equal chains are shared.
  const chains = new Map<string, string>();
  const chain = (lines: readonly string[]): string => chains.getOrInsert(lines.join("\n"), `c${chains.size}`);
  const counters: string[] = [];
  const filtered = new Set<Direction>();
  const filter = (port: Port, direction: Direction, services: readonly string[]): string => {
    const { rules, otherwise } = policyOf(plan, port, direction);
    if (rules.length === 0 && otherwise === "allow") return "accept";
    const counter = dropCounterOf(port, direction);
    counters.push(`counter ${counter} { }`);
    filtered.add(direction);
    const alwaysAllowed = chain([
      `ether type { arp, ${RARP} } accept`,
      `icmpv6 type { ${DISCOVERY}, ${LISTENERS}, nd-router-advert } accept`,
      ...services,
      // A host to which a guest returns still has its connections, with outdated sequence numbers.
      port.isNew
        ? "tcp flags & (syn|ack) == ack accept"
        : `${state("invalid")} tcp flags & (syn|ack|fin|rst) == ack accept`,
    ]);
    return "jump " + chain([
      `${state("known")} accept`,
      `jump ${alwaysAllowed}`,
      ...new Set(rules.map(({ group, rule }) => `jump ${chainOf(group, rule)}`)),
      ...otherwise === "allow" ? ["accept"] : [
        // A LAN's broadcasts would crowd out what was meant for this guest.
        ...direction === "in" ? [`ether daddr != ${port.mac} drop`] : [],
        logStatement(counter),
        `counter name "${counter}" drop`,
      ],
    ]);
  };
  // All bridges pass these hooks, so the host's own packets leave early.
  const dispatch = (key: string, verdict: (tap: typeof taps[number]) => string): readonly string[] => [
    `${key} != ${TAPS} accept`,
    `meta protocol ${PROBE_TYPE} drop`,
    ...anyOf(`${key} vmap`, taps.map((one) => `"${one.tap}" : ${verdict(one)}`), ""),
    "drop",
  ];
  const guarded = dispatch(
    "iifname",
    ({ network, port, subnets }) => network.guard ? `jump ${chain(guard(port, subnets))}` : "accept",
  );
  const outbound = dispatch(
    "iifname",
    ({ port, network, subnets }) =>
      filter(port, "out", [
        ...DHCP_REQUESTS,
        ...network.driver === "overlay" ? subnets.map(gatewayServices) : [],
      ]),
  );
  const inbound = dispatch("oifname", ({ port }) => filter(port, "in", [DHCP_REPLIES, REJECTIONS]));
  const zoned = Array.from(tracking === "bridge" ? zonesOf(plan) : [], ([name, zone]) => {
    const own = taps.filter(({ port }) => port.network === name).map(({ tap }) => tap);
    return [UPLINK_PREFIX + name, ...own].map((device) => `"${device}" : ${zone}`);
  });
  const tracked = [...relay.afterTracking, ...filtered.has("out") ? outbound : []];
  // Right after the tracking: nf_conntrack_bridge has the priority -200, and br_netfilter 0.
  const priority = tracking === "bridge" ? -100 : 10;
  const hooks = [
    hook("guard", "filter hook prerouting priority -300", [
      ...closesStrays ? [strayRule("i")] : [],
      // Only IP is tracked, and releases the template that carries the zone.
      ...anyOf("meta protocol { ip, ip6 } ct zone set iifname map", zoned.flat(), ""),
      ...relay.beforeTracking,
      ...guarded,
    ]),
    ...tracked.length > 0 ? [hook("from-guest", `filter hook prerouting priority ${priority}`, tracked)] : [],
    hook("to-guest", "filter hook postrouting priority 0", [
      ...closesStrays ? [strayRule("o")] : [],
      ...inbound,
    ]),
    // Every host is the gateway, with the same addresses, so each may only talk to its own guests.
    hook("to-host", "filter hook input priority 0", [
      ...relay.toHost,
      `iifname ${UPLINKS} ether type != ${PROBE_TYPE} drop`,
      ...dispatch("iifname", ({ network }) => network.driver === "overlay" ? "accept" : "drop"),
    ]),
    hook("from-host", "filter hook output priority 0", [
      `oifname != ${UPLINKS} accept`,
      REJECTIONS,
      ...relay.fromHost,
      `ether type != ${PROBE_TYPE} drop`,
    ]),
  ];
  return [
    ...counters,
    ...groupChains(plan),
    ...relay.chains,
    ...Array.from(chains, ([body, name]) => block(`chain ${name}`, [body])),
    ...hooks,
  ];
}

/** Drops what a guest must not claim to be. Addresses are only checked where they are managed. */
function guard({ mac, index }: Port, subnets: readonly Subnet[]): readonly string[] {
  const [v4, v6] = index === undefined ? [] : subnets.map((subnet) => subnet.at(index));
  // Older versions of nft have no name for the target of a neighbour advertisement.
  const advert = "icmpv6 type nd-neighbor-advert";
  const target = (address: string): string => `0x${BigInt(`0b${addressBits(address)}`).toString(16)}`;
  return [
    // The common case comes first.
    ...v4 ? [`ether saddr ${mac} ether type ip ip saddr ${v4} ip protocol 6 accept`] : [],
    `ether saddr != ${mac} drop`,
    `ether type != { ip, ip6, arp, ${RARP} } drop`,
    "udp dport { 68, 546 } drop",
    ...v4 ? [`ip saddr ${v4} accept`] : [],
    `arp saddr ether != ${mac} drop`,
    "icmpv6 type { nd-router-advert, nd-redirect } drop",
    ...subnets.length === 0 ? ["accept"] : [
      `ether type ${RARP} accept`,
      "ip saddr 0.0.0.0 udp dport 67 accept",
      `arp saddr ip { 0.0.0.0${v4 ? `, ${v4}` : ""} } accept`,
      ...v6
        ? [
          `ip6 saddr ${GATEWAY_LINK_LOCAL} drop`,
          `${advert} @th,64,128 ${target(GATEWAY_LINK_LOCAL)} drop`,
          `${advert} @th,64,16 != 0xfe80 @th,64,128 != ${target(v6)} drop`,
          `ip6 saddr ${v6} accept`,
          "ip6 saddr fe80::/64 accept",
          `ip6 saddr :: icmpv6 type { ${DISCOVERY}, ${LISTENERS} } accept`,
        ]
        : [],
      "drop",
    ],
  ];
}
