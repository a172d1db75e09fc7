// SPDX-License-Identifier: GPL-2.0-or-later
/** The bridge table. */
import { addressBits } from "../../../../../model/definition/cloud_init.ts";
import type { Subnet } from "../../../../../model/definition/subnet.ts";
import { GATEWAY_LINK_LOCAL } from "../../../model/addresses.ts";
import { indexesOf, type Plan, type Port, PROBE_TYPE, UPLINK_PREFIX } from "../../plan.ts";
import { Filters, type Tap, tapsOf } from "./filters.ts";
import type { Relay } from "./relay.ts";
import {
  anyOf,
  BRIDGES,
  DISCOVERY,
  DROP_ENDED,
  hook,
  LISTENERS,
  RARP,
  REJECTIONS,
  TAPS,
  type Tracking,
  UPLINKS,
} from "./syntax.ts";
import { zonesOf } from "./zones.ts";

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
  // With a host's relay address, a guest would get the replies of other guests.
  const taps = tapsOf(plan).filter(({ port }) => !relay.macs.has(port.mac));
  const filters = new Filters(plan, tracking);
  // All bridges pass these hooks, so the host's own packets leave early.
  const dispatch = (key: string, verdict: (tap: Tap) => string): readonly string[] => [
    `${key} != ${TAPS} accept`,
    `meta protocol ${PROBE_TYPE} drop`,
    ...anyOf(`${key} vmap`, taps.map((one) => `"${one.tap}" : ${verdict(one)}`), ""),
    "drop",
  ];
  const guarded = dispatch(
    "iifname",
    ({ network, port, subnets }) => network.guard ? `jump ${filters.chain(guard(port, subnets))}` : "accept",
  );
  const outbound = dispatch("iifname", (tap) => filters.verdict(tap, "out"));
  const inbound = dispatch("oifname", (tap) => filters.verdict(tap, "in"));
  const zoned = Array.from(tracking === "bridge" ? zonesOf(plan) : [], ([name, zone]) => {
    const own = taps.filter(({ port }) => port.network === name).map(({ tap }) => tap);
    return [UPLINK_PREFIX + name, ...own].map((device) => `"${device}" : ${zone}`);
  });
  const tracked = [...relay.afterTracking, ...filters.directions.has("out") ? outbound : []];
  const ended = tracking === "bridge" ? [DROP_ENDED] : [];
  const hooks = [
    hook("guard", "filter hook prerouting priority -300", [
      ...closesStrays ? [strayRule("i")] : [],
      // Only IP is tracked, and releases the template that carries the zone.
      ...anyOf("meta protocol { ip, ip6 } ct zone set iifname map", zoned.flat(), ""),
      ...relay.beforeTracking,
      ...guarded,
    ]),
    ...tracked.length > 0 ? [hook("from-guest", filters.outboundHook, [...ended, ...tracked])] : [],
    hook("to-guest", "filter hook postrouting priority 0", [
      ...closesStrays ? [strayRule("o")] : [],
      ...ended,
      ...inbound,
    ]),
    // Every host is the gateway, with the same addresses, so each may only talk to its own guests.
    hook("to-host", "filter hook input priority 0", [
      ...ended,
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
  return [...filters.declarations, ...relay.chains, ...hooks];
}

/** Drops what a guest must not claim to be. Addresses are only checked where they are managed. */
function guard(port: Port, subnets: readonly Subnet[]): readonly string[] {
  const { mac } = port;
  const [all4 = [], all6 = []] = subnets.map((subnet) => indexesOf(port).map((index) => subnet.at(index)));
  const [v4, v6] = [all4, all6].map((all) => all.length > 1 ? `{ ${all.join(", ")} }` : all[0]);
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
      `arp saddr ip { ${["0.0.0.0", ...all4].join(", ")} } accept`,
      ...v6
        ? [
          `ip6 saddr ${GATEWAY_LINK_LOCAL} drop`,
          `${advert} @th,64,128 ${target(GATEWAY_LINK_LOCAL)} drop`,
          `${advert} @th,64,16 != 0xfe80 ${all6.map((one) => `@th,64,128 != ${target(one)}`).join(" ")} drop`,
          `ip6 saddr ${v6} accept`,
          "ip6 saddr fe80::/64 accept",
          `ip6 saddr :: icmpv6 type { ${DISCOVERY}, ${LISTENERS} } accept`,
        ]
        : [],
      "drop",
    ],
  ];
}
