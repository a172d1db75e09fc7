// SPDX-License-Identifier: GPL-2.0-or-later
/** The inet table. */
import { bridgeOf } from "../../../../../model/network.ts";
import { GATEWAY_INDEX, hasRouter, isRouted, PRIVATE_RANGES, subnetsOf } from "../../../model/addresses.ts";
import type { Network } from "../../../schema/networks.ts";
import { activeNetworks, type Plan, VXLAN_PORT } from "../../plan.ts";
import { forwardRules } from "./forwards.ts";
import type { Relay } from "./relay.ts";
import {
  anyOf,
  block,
  BRIDGES,
  DHCP_REQUESTS,
  DISCOVERY,
  DROP_ENDED,
  gatewayServices,
  hook,
  ip,
  ranges,
  RECHECK_EXEMPTIONS,
  STATES,
  type Tracking,
} from "./syntax.ts";
import { zonesOf } from "./zones.ts";
import { sourceNatOf } from "./nat.ts";
import { bracketed } from "../../../../../std/address.ts";

const UNMARK = "meta mark set meta mark & 0xffcfffff";

/**
 * Keeps guests from the hosts, and strangers from the overlays. Every rule names our devices, VNIs or ports.
 * @param tracking undefined if no rule needs it
 */
export function hostChains(
  plan: Plan,
  relay: Relay,
  routes: readonly string[],
  tracking: Tracking | undefined,
  addresses: readonly string[],
): readonly string[] {
  const isOverlay = ({ driver }: Network): boolean => driver === "overlay";
  const active = activeNetworks(plan);
  const overlays = active.filter(isOverlay);
  const hosts = Object.values(plan.hosts).flatMap((address) => address ?? []);
  const forwards = forwardRules(plan);
  const zones = Array.from(
    tracking ? zonesOf(plan) : [],
    ([name, zone]) => ({ device: bridge({ name }), zone }),
  );
  const routed = overlays.flatMap((network) =>
    subnetsOf(network).filter(({ family }) => isRouted(network, family)).map((subnet) => ({
      network,
      subnet,
    }))
  );
  const translated = overlays.filter(({ nat }) => nat);
  const vnis = plan.networks.filter(isOverlay).map(({ id }) => `${id}`);
  const tunnelled = (key: string, verdict: string): readonly string[] =>
    anyOf(`${key} != ${BRIDGES} udp dport ${VXLAN_PORT} @th,96,24`, vnis, verdict);
  const marks = (key: string, first: readonly string[] = []): readonly string[] => [
    `${key} != ${BRIDGES} accept`,
    DROP_ENDED,
    ...first,
    ...Object.values(STATES).map(([state, bit]) => `ct state ${state} ${UNMARK} | ${bit} accept`),
    ...RECHECK_EXEMPTIONS.map((match) => `${match} ${UNMARK} | ${STATES.known[1]} accept`),
    UNMARK,
  ];
  const leaving = (match: string, { name, reach }: Network): string =>
    `${match} jump ${reach.length > 0 ? `reach-${name}` : "to-outside"}`;
  // With br_netfilter, the host's NAT rules would apply on our bridge. Only the first translation counts.
  const untranslated = (key: string, nat: string, field: string): readonly string[] =>
    ["ip", "ip6"].flatMap((family) =>
      anyOf(key, zones.map(({ device }) => device), `${nat} ${family} to ${family} ${field}`)
    );
  const fixedSources = sourceNatOf(plan, addresses).flatMap(({ address, ...rest }) =>
    address ? [{ ...rest, address }] : []
  );
  // NFS servers trust ports below 1024.
  const sourceNat = (flags: string): readonly string[] => [
    ...fixedSources.flatMap(({ network: name, subnet, address }) =>
      [
        `meta l4proto { 6, 17 } snat ${ip(subnet)} to ${bracketed(address)}:1024-65535 ${flags}`,
        `snat ${ip(subnet)} to ${address}`,
      ].map((rule) => `iifname ${bridge({ name })} meta nfproto ipv${subnet.family} ${rule}`)
    ),
    ...[`meta l4proto { 6, 17 } masquerade to :1024-65535 ${flags}`, "masquerade"]
      .flatMap((rule) => anyOf("iifname", translated.map(bridge), rule)),
  ];
  return [
    block("chain from-member", [...ranges("saddr", hosts, "accept"), "drop"]),
    block("chain to-outside", [...ranges("daddr", [...PRIVATE_RANGES, ...routes], "drop"), "accept"]),
    ...overlays.filter(({ reach }) => reach.length > 0).map(({ name, reach }) =>
      block(`chain reach-${name}`, [...ranges("daddr", reach, "accept"), "jump to-outside"])
    ),
    // Each flow of a guest has its own source port, and would take two entries of the host's table.
    hook("tunnel-in", "filter hook prerouting priority -300", [
      ...tunnelled("iifname", "notrack"),
      ...anyOf("ct zone set iifname map", zones.map(({ device, zone }) => `${device} : ${zone}`), ""),
    ]),
    hook("tunnel-out", "filter hook output priority -300", tunnelled("oifname", "notrack")),
    hook("to-host", "filter hook input priority -10", [
      ...tunnelled("iifname", "jump from-member"),
      `iifname != ${BRIDGES} accept`,
      ...["ct direction reply accept", ...DHCP_REQUESTS, `icmpv6 type { ${DISCOVERY} } accept`]
        .flatMap((rule) => anyOf("iifname", overlays.map(bridge), rule)),
      ...overlays.flatMap((network) =>
        subnetsOf(network).flatMap((subnet) => [
          gatewayServices(subnet),
          `${ip(subnet)} daddr ${subnet.at(GATEWAY_INDEX)} meta l4proto { 1, 58 } accept`,
        ]).map((rule) => `iifname ${bridge(network)} ${rule}`)
      ),
      "drop",
    ]),
    hook("routed", "filter hook forward priority -10", [
      `iifname != ${BRIDGES} oifname != ${BRIDGES} accept`,
      // With br_netfilter, bridged packets come here too.
      ...active.map((network) => `iifname ${bridge(network)} oifname ${bridge(network)} accept`),
      ...overlays.length === 0 ? [] : [
        DROP_ENDED,
        "ct status dnat ct direction reply accept",
        ...anyOf("iifname", active.filter((network) => !hasRouter(network)).map(bridge), "drop"),
        // Port forwards, be they ours or the administrator's.
        `oifname ${BRIDGES} ct status dnat accept`,
        `iifname != ${BRIDGES} ct state established,related accept`,
      ],
      ...routed.map(({ network, subnet }) =>
        `iifname != ${BRIDGES} oifname ${bridge(network)} ${ip(subnet)} daddr ${subnet} accept`
      ),
      `oifname ${BRIDGES} drop`,
      ...routed.map(({ network }) => `iifname ${bridge(network)} ct direction reply accept`),
      `udp dport ${VXLAN_PORT} drop`,
      ...ranges("daddr", hosts, "drop"),
      ...routed.map(({ network, subnet }) =>
        leaving(`iifname ${bridge(network)} ${ip(subnet)} saddr ${subnet}`, network)
      ),
      ...forwards.routed,
      ...translated.map((network) => leaving(`iifname ${bridge(network)} ct state != invalid`, network)),
      "drop",
    ]),
    ...forwards.chains,
    ...zones.length === 0 ? [] : [
      hook("bridged-in", "nat hook prerouting priority -190", untranslated("iifname", "dnat", "daddr")),
      hook("bridged-out", "nat hook postrouting priority -190", untranslated("oifname", "snat", "saddr")),
    ],
    ...forwards.reservedPorts.length === 0 ? [] : [block("chain other-port", sourceNat("random"))],
    ...translated.length === 0 ? [] : [hook("translated", "nat hook postrouting priority 100", [
      ...forwards.sourceNat,
      `oifname ${BRIDGES} accept`,
      ...ranges("saddr", routed.map(({ subnet }) => `${subnet}`), "accept"),
      ...forwards.reservedPorts.map((match) => `${match} goto other-port`),
      ...sourceNat(""),
    ])],
    ...tracking !== "br_netfilter" ? [] : [
      hook("state-in", "filter hook prerouting priority -150", marks("iifname", relay.marks)),
      hook("state-out", "filter hook postrouting priority -150", marks("oifname")),
    ],
  ];
}

function bridge({ name }: Pick<Network, "name">): string {
  return `"${bridgeOf(name)}"`;
}
