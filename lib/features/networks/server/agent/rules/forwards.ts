// SPDX-License-Identifier: GPL-2.0-or-later
import { Subnet } from "../../../../../model/definition/subnet.ts";
import { bridgeOf } from "../../../../../model/network.ts";
import { bracketed } from "../../../../../std/address.ts";
import { GATEWAY_INDEX, hasRouter, subnetsOf } from "../../../model/addresses.ts";
import { isWildcard, targetPorts } from "../../../model/forwards.ts";
import { portRange } from "../../../model/rules.ts";
import { activeNetworks, type Plan } from "../../plan.ts";
import { anyOf, block, BRIDGES, hook, ip, ranges } from "./syntax.ts";
import { type Target, targetsOf } from "./nat.ts";

/** The inet table's chains for port forwards, and their rules for its forward and source NAT hooks. */
export function forwardRules(
  plan: Plan,
): Readonly<Record<"chains" | "routed" | "sourceNat" | "reservedPorts", readonly string[]>> {
  const networks = activeNetworks(plan);
  const targets = targetsOf(networks, plan.forwards);
  const closed = targetsOf(networks, plan.retired?.filter(({ closedUntil }) => closedUntil));
  const isUdp = ({ protocol }: Target): boolean => protocol === "udp";
  // NAT keeps a source port. A former target that still answers its client would get the forward's port back.
  const reservedPorts = [
    ...targets.filter(isUdp).map((one) => `udp sport ${one.ports} ${ip(one.subnet)} saddr != ${one.address}`),
    ...closed.filter(isUdp).map((one) => `udp sport ${one.ports} ${ip(one.subnet)} saddr ${one.address}`),
  ];
  if (targets.length === 0) return { chains: [], routed: [], sourceNat: [], reservedPorts };

  const translation = (
    { subnet, address, protocol, ports, target_port, listen }: Target,
  ): string => {
    const [first, last] = portRange(ports);
    const destination = isWildcard(listen)
      ? `meta nfproto ipv${subnet.family}`
      : `${ip(subnet)} daddr ${new Subnet(listen)}`;
    const rule = `${destination} ${protocol} dport ${ports} dnat ${ip(subnet)} to`;
    if (target_port === 0 || target_port === first) return `${rule} ${address}`;
    if (first === last) return `${rule} ${bracketed(address)}:${target_port}`;
    const shifted = Array.from(
      { length: last - first + 1 },
      (_, at) => `${first + at} : ${address} . ${target_port + at}`,
    );
    return `${rule} ${protocol} dport map { ${shifted.join(", ")} }`;
  };
  const gateways = networks.filter(({ driver }) => driver === "overlay").flatMap(subnetsOf).map((subnet) =>
    subnet.at(GATEWAY_INDEX)
  );
  const unrouted = plan.networks.filter((network) => !hasRouter(network)).map(({ name }) =>
    `"${bridgeOf(name)}"`
  );
  const members = Object.values(plan.hosts).flatMap((address) => address ?? []);
  return {
    reservedPorts,
    chains: [
      block("chain any-address", targets.filter(({ listen }) => isWildcard(listen)).map(translation)),
      block("chain forwards", [
        ...ranges("daddr", ["127.0.0.0/8", "::1", "fe80::/10", ...gateways], "accept"),
        ...targets.filter(({ listen }) => !isWildcard(listen)).map(translation),
        "fib daddr type local jump any-address",
      ]),
      hook("forwards-in", "nat hook prerouting priority -100", [
        ...anyOf("iifname", unrouted, "accept"),
        "jump forwards",
        // Guests cannot reach other hosts, so their own host stands in.
        ...ranges("daddr", members, `iifname ${BRIDGES} jump any-address`),
      ]),
      hook("forwards-out", "nat hook output priority -100", ["jump forwards"]),
    ],
    // If a migrated guest speaks first, its packet must not leave by this host's NAT: the client would reset.
    routed: targets.filter(({ protocol }) => protocol === "tcp").map((target) =>
      `ct state new ${ip(target.subnet)} saddr ${target.address} tcp sport ${
        targetPorts(target)
      } tcp flags & ack == ack drop`
    ),
    // A guest that connects to its own forward would discard packets from its own address.
    sourceNat: [
      ...new Set(
        targets.map(({ subnet, address }) =>
          `${ip(subnet)} saddr ${address} ${ip(subnet)} daddr ${address} masquerade`
        ),
      ),
    ],
  };
}
