// SPDX-License-Identifier: GPL-2.0-or-later
import { TAP_PREFIX, tapOf } from "../../../../domain_xml/managed_nics.ts";
import { addressBits } from "../../../../model/definition/cloud_init.ts";
import { BRIDGE_PREFIX, bridgeOf } from "../../../../model/network.ts";
import { Subnet } from "../../../../model/definition/subnet.ts";
import type { Network, Rule } from "../../schema/networks.ts";
import { type Plan, type Port, PROBE_TYPE, UPLINK_PREFIX, VXLAN_PORT } from "../plan.ts";
import { GATEWAY_INDEX, GATEWAY_LINK_LOCAL, subnetsOf } from "../../model/addresses.ts";

/**
 * How bridged packets get their connection state. Without nf_conntrack_bridge, br_netfilter shows them to the
 * inet family, which passes the state in the packet mark. We never load br_netfilter: it would subject all
 * bridges to the host's firewall.
 */
export type Tracking = "bridge" | "br_netfilter";

export const TABLES = ["bridge virtxd", "inet virtxd"] as const;

const STATES = { known: ["established,related", "0x00100000"], invalid: ["invalid", "0x00200000"] } as const;
const UNMARK = "meta mark set meta mark & 0xffcfffff";
const TAPS = `"${TAP_PREFIX}*"`, UPLINKS = `"${UPLINK_PREFIX}*"`, BRIDGES = `"${BRIDGE_PREFIX}*"`;
const DISCOVERY = "nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit";
const LISTENERS = "mld-listener-query, mld-listener-report, mld2-listener-report";
const DHCP_REQUESTS = [
  "ip daddr 255.255.255.255 udp dport 67 accept",
  "ip6 daddr ff02::1:2 udp dport 547 accept",
];
const DHCP_REPLIES = "udp sport . udp dport { 67 . 68, 547 . 546 } accept";
/** QEMU announces a migrated guest by RARP. */
const RARP = "0x8035";
/** Behind NAT a guest has its host's address, which storage servers and BMCs trust. */
const PRIVATE = [
  ...["10.0.0.0/8", "100.64.0.0/10", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16"],
  "fc00::/7",
];

/** Closes ports that other tools add to our bridges. Needs the kernel module nft_meta_bridge. */
export function strayRule(way: "i" | "o"): string {
  return `${way}ifname != ${TAPS} ${way}ifname != ${UPLINKS} meta ${way}brname ${BRIDGES} drop`;
}

/** The input for `nft -f` that replaces both tables in one transaction. @param routes the host's own */
export function ruleset(
  plan: Plan,
  routes: readonly string[],
  tracking: Tracking,
  closesStrays: boolean,
): string {
  const lines = TABLES.flatMap((table) => [`table ${table}`, `delete table ${table}`]);
  if (plan.networks.length > 0) {
    lines.push(block(`table ${TABLES[0]}`, guestChains(plan, tracking, closesStrays)));
    lines.push(block(`table ${TABLES[1]}`, hostChains(plan, routes, tracking)));
  }
  return lines.join("\n") + "\n";
}

/** Filters what guests send and receive. A tap without a port gets nothing through. */
function guestChains(
  { networks, groups, ports }: Plan,
  tracking: Tracking,
  closesStrays: boolean,
): readonly string[] {
  const byName = new Map(networks.map((network) => [network.name, { network, subnets: subnetsOf(network) }]));
  const taps = ports.flatMap((port) => {
    const on = byName.get(port.network);
    return on ? [{ ...on, port, tap: tapOf(port.network, port.mac) }] : [];
  });
  const state = (name: keyof typeof STATES): string =>
    tracking === "bridge" ? `ct state ${STATES[name][0]}` : `meta mark & ${STATES[name][1]} != 0`;
  const rules = new Map(groups.map(({ name, rules }) => [name, rules]));
  const limitsOut = new Set(
    groups.filter((g) => g.rules.some((r) => r.direction === "out")).map((g) => g.name),
  );

  // Ports with the same rules share a chain.
  const chains = new Map<string, string>();
  const chain = (lines: readonly string[]): string => chains.getOrInsert(lines.join("\n"), `c${chains.size}`);
  const filter = (
    { groups, isNew }: Port,
    direction: Rule["direction"],
    services: readonly string[],
  ): string =>
    "jump " + chain([
      `${state("known")} accept`,
      `ether type { arp, ${RARP} } accept`,
      `icmpv6 type { ${DISCOVERY}, ${LISTENERS}, nd-router-advert } accept`,
      ...services,
      // A host to which a guest returns still has its connections, with outdated sequence numbers.
      isNew
        ? "tcp flags & (syn|ack) == ack accept"
        : `${state("invalid")} tcp flags & (syn|ack|fin|rst) == ack accept`,
      ...groups.filter((name) => rules.has(name)).map((name) => `jump ${direction}-${name}`),
      "drop",
    ]);
  // All bridges pass these hooks, so the host's own packets leave early.
  const dispatch = (key: string, verdict: (tap: typeof taps[number]) => string): readonly string[] => [
    `${key} != ${TAPS} accept`,
    `meta protocol ${PROBE_TYPE} drop`,
    ...anyOf(`${key} vmap`, taps.map((one) => `"${one.tap}" : ${verdict(one)}`), ""),
    "drop",
  ];
  // A group that this host does not know might have outbound rules.
  const isLimited = ({ groups }: Port): boolean =>
    groups.some((name) => limitsOut.has(name) || !rules.has(name));
  const guarded = dispatch(
    "iifname",
    ({ network, port, subnets }) => network.guard ? `jump ${chain(guard(port, subnets))}` : "accept",
  );
  const outbound = dispatch(
    "iifname",
    ({ port, network, subnets }) =>
      !isLimited(port) ? "accept" : filter(port, "out", [
        ...DHCP_REQUESTS,
        ...network.driver === "overlay" ? subnets.map(gatewayServices) : [],
      ]),
  );
  const inbound = dispatch(
    "oifname",
    ({ port }) => port.groups.length === 0 ? "accept" : filter(port, "in", [DHCP_REPLIES]),
  );
  const hooks = [
    hook("guard", "filter hook prerouting priority -300", [
      ...closesStrays ? [strayRule("i")] : [],
      ...guarded,
    ]),
    // Both kinds of tracking have seen the packet by priority 10.
    ...ports.some(isLimited) ? [hook("from-guest", "filter hook prerouting priority 10", outbound)] : [],
    hook("to-guest", "filter hook postrouting priority 0", [
      ...closesStrays ? [strayRule("o")] : [],
      ...inbound,
    ]),
    // Every host is the gateway, with the same addresses, so each may only talk to its own guests.
    hook("to-host", "filter hook input priority 0", [
      `iifname ${UPLINKS} ether type != ${PROBE_TYPE} drop`,
      ...dispatch("iifname", ({ network }) => network.driver === "overlay" ? "accept" : "drop"),
    ]),
    hook("from-host", "filter hook output priority 0", [
      `oifname ${UPLINKS} ether type != ${PROBE_TYPE} drop`,
    ]),
  ];
  return [
    ...groups.flatMap(({ name, rules }) =>
      ["in", "out"].map((way) =>
        block(`chain ${way}-${name}`, rules.filter(({ direction }) => direction === way).map(allow))
      )
    ),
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

function allow({ direction, protocol, ports = [], remote }: Rule): string {
  const subnet = remote && new Subnet(remote);
  return [
    subnet && `${ip(subnet)} ${direction === "in" ? "saddr" : "daddr"} ${subnet}`,
    protocol !== "any" && `meta l4proto ${{ tcp: 6, udp: 17, icmp: "{ 1, 58 }" }[protocol]}`,
    ports.length > 0 && `th dport { ${ports.join(", ")} }`,
    "accept",
  ].filter(Boolean).join(" ");
}

/** Keeps guests from the hosts, and strangers from the overlays. Every rule names our devices or VNIs. */
function hostChains(plan: Plan, routes: readonly string[], tracking: Tracking): readonly string[] {
  const overlays = plan.networks.filter(({ driver }) => driver === "overlay");
  const hosts = Object.values(plan.hosts).flatMap((address) => address ?? []);
  const from = ({ name }: Network): string => `iifname "${bridgeOf(name)}"`;
  const marks = (key: string): readonly string[] => [
    `${key} != ${BRIDGES} accept`,
    ...Object.values(STATES).map(([state, bit]) => `ct state ${state} ${UNMARK} | ${bit} accept`),
    UNMARK,
  ];
  const tunnelled = (key: string, verdict: string): readonly string[] =>
    anyOf(
      `${key} != ${BRIDGES} udp dport ${VXLAN_PORT} @th,96,24`,
      overlays.map(({ id }) => `${id}`),
      verdict,
    );
  const translated = overlays.filter(({ nat }) => nat);
  return [
    block("chain from-member", [...ranges("saddr", hosts, "accept"), "drop"]),
    block("chain to-outside", [...ranges("daddr", [...PRIVATE, ...routes], "drop"), "accept"]),
    // Each flow of a guest has its own source port, and would take two entries of the host's table.
    hook("tunnel-in", "filter hook prerouting priority -300", tunnelled("iifname", "notrack")),
    hook("tunnel-out", "filter hook output priority -300", tunnelled("oifname", "notrack")),
    hook("to-host", "filter hook input priority -10", [
      ...tunnelled("iifname", "jump from-member"),
      `iifname != ${BRIDGES} accept`,
      ...overlays.flatMap((network) =>
        [
          "ct direction reply accept",
          ...DHCP_REQUESTS,
          `icmpv6 type { ${DISCOVERY} } accept`,
          ...subnetsOf(network).flatMap((subnet) => [
            gatewayServices(subnet),
            `${ip(subnet)} daddr ${subnet.at(GATEWAY_INDEX)} meta l4proto { 1, 58 } accept`,
          ]),
        ].map((rule) => `${from(network)} ${rule}`)
      ),
      "drop",
    ]),
    hook("routed", "filter hook forward priority -10", [
      `iifname != ${BRIDGES} oifname != ${BRIDGES} accept`,
      // With br_netfilter, bridged packets come here too.
      ...plan.networks.map((network) => `${from(network)} oifname "${bridgeOf(network.name)}" accept`),
      ...translated.length > 0 ? [`iifname != ${BRIDGES} ct state established,related accept`] : [],
      `oifname ${BRIDGES} drop`,
      `udp dport ${VXLAN_PORT} drop`,
      ...ranges("daddr", hosts, "drop"),
      ...translated.flatMap((network) =>
        ["ct state invalid drop", ...ranges("daddr", network.reach, "accept"), "jump to-outside"]
          .map((rule) => `${from(network)} ${rule}`)
      ),
      "drop",
    ]),
    ...translated.length === 0 ? [] : [hook(
      "translated",
      "nat hook postrouting priority 100",
      // NFS servers trust ports below 1024.
      translated.flatMap((network) =>
        ["meta l4proto { 6, 17 } masquerade to :1024-65535", "masquerade"]
          .map((rule) => `${from(network)} oifname != ${BRIDGES} ${rule}`)
      ),
    )],
    ...tracking === "bridge" || plan.ports.every(({ groups }) => groups.length === 0) ? [] : [
      hook("state-in", "filter hook prerouting priority -150", marks("iifname")),
      hook("state-out", "filter hook postrouting priority -150", marks("oifname")),
    ],
  ];
}

/** DNS, and DHCP renewals. */
function gatewayServices(subnet: Subnet): string {
  const services = "meta l4proto . th dport { 6 . 53, 17 . 53, 17 . 67 }";
  return `${ip(subnet)} daddr ${subnet.at(GATEWAY_INDEX)} ${services} accept`;
}

function ranges(field: string, texts: readonly string[], verdict: string): readonly string[] {
  return [...Map.groupBy(texts.map((text) => new Subnet(text)), ip)]
    .flatMap(([family, subnets]) => anyOf(`${family} ${field}`, [...new Set(subnets.map(String))], verdict));
}

/** nft has no empty sets. */
function anyOf(match: string, elements: readonly string[], verdict: string): readonly string[] {
  return elements.length === 0 ? [] : [`${match} { ${elements.join(", ")} } ${verdict}`];
}

function ip({ family }: Subnet): string {
  return family === 4 ? "ip" : "ip6";
}

function hook(name: string, type: string, rules: readonly string[]): string {
  return block(`chain ${name}`, [`type ${type}; policy accept;`, ...rules]);
}

function block(head: string, lines: readonly string[]): string {
  return `${head} {\n${lines.join("\n")}\n}`;
}
