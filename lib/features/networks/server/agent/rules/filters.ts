// SPDX-License-Identifier: GPL-2.0-or-later
import { tapOf } from "../../../../../domain_xml/managed_nics.ts";
import type { Subnet } from "../../../../../model/definition/subnet.ts";
import { subnetsOf } from "../../../model/addresses.ts";
import type { Network } from "../../../schema/networks.ts";
import type { Direction } from "../../../schema/rule_terms.ts";
import { activeNetworks, type Plan, type Port } from "../../plan.ts";
import { dropCounterOf, policyOf } from "../../policy.ts";
import { chainOf, groupChains, logStatement } from "./groups.ts";
import {
  block,
  DHCP_REQUESTS,
  DISCOVERY,
  gatewayServices,
  LISTENERS,
  RARP,
  RECHECK_EXEMPTIONS,
  REJECTIONS,
  STATES,
  type Tracking,
} from "./syntax.ts";

const DHCP_REPLIES = "udp sport . udp dport { 67 . 68, 547 . 546 } accept";

/** A guest's NIC on this host. */
export interface Tap {
  readonly tap: string;
  readonly port: Port;
  readonly network: Network;
  readonly subnets: readonly Subnet[];
}

export function tapsOf(plan: Plan): readonly Tap[] {
  const byName = new Map(
    activeNetworks(plan).map((network) => [network.name, { network, subnets: subnetsOf(network) }]),
  );
  return plan.ports.flatMap((port) => {
    const on = byName.get(port.network);
    return on ? [{ ...on, port, tap: tapOf(port.network, port.mac) }] : [];
  });
}

/** Collects the chains that apply firewall groups to taps, for one table of the bridge family. */
export class Filters {
  /** The directions in which any tap is filtered so far. */
  readonly directions: Set<Direction> = new Set();
  readonly #chains = new Map<string, string>();
  readonly #counters: string[] = [];

  /** @param tracking undefined if no rule needs it */
  constructor(private readonly plan: Plan, private readonly tracking: Tracking | undefined) {}

  /** Right after the tracking: nf_conntrack_bridge has the priority -200, and br_netfilter 0. */
  get outboundHook(): string {
    return `filter hook prerouting priority ${this.tracking === "bridge" ? -100 : 10}`;
  }

  /** All that the verdicts so far refer to. */
  get declarations(): readonly string[] {
    return [
      ...this.#counters,
      ...groupChains(this.plan),
      ...Array.from(this.#chains, ([body, name]) => block(`chain ${name}`, [body])),
    ];
  }

  /** Returns the name of a chain with these rules. Equal chains are shared. */
  chain(lines: readonly string[]): string {
    return this.#chains.getOrInsert(lines.join("\n"), `c${this.#chains.size}`);
  }

  /** The verdict for a tap's packets. */
  verdict({ port, network, subnets }: Tap, direction: Direction): string {
    const { rules, otherwise } = policyOf(this.plan, port, direction);
    if (rules.length === 0 && otherwise === "allow") return "accept";
    const counter = dropCounterOf(port, direction);
    this.#counters.push(`counter ${counter} { }`);
    this.directions.add(direction);
    const services = direction === "in"
      ? [DHCP_REPLIES, REJECTIONS]
      : [...DHCP_REQUESTS, ...network.driver === "overlay" ? subnets.map(gatewayServices) : []];
    const alwaysAllowed = this.chain([
      `ether type { arp, ${RARP} } accept`,
      `icmpv6 type { ${DISCOVERY}, ${LISTENERS}, nd-router-advert } accept`,
      ...services,
      ...this.tracking === "bridge" ? RECHECK_EXEMPTIONS.map((match) => `${match} accept`) : [],
      // A host to which a guest returns still has its connections, with outdated sequence numbers.
      port.isNew
        ? "tcp flags & (syn|ack) == ack accept"
        : `${this.#state("invalid")} tcp flags & (syn|ack|fin|rst) == ack accept`,
    ]);
    return "jump " + this.chain([
      `${this.#state("known")} accept`,
      `jump ${alwaysAllowed}`,
      ...new Set(rules.map(({ group, rule }) => `jump ${chainOf(group, rule)}`)),
      ...otherwise === "allow" ? ["accept"] : [
        // A LAN's broadcasts would crowd out what was meant for this guest.
        ...direction === "in" ? [`ether daddr != ${port.mac} drop`] : [],
        logStatement(counter),
        `counter name "${counter}" drop`,
      ],
    ]);
  }

  #state(name: keyof typeof STATES): string {
    const [states, bit] = STATES[name];
    return this.tracking === "bridge" ? `ct state ${states}` : `meta mark & ${bit} != 0`;
  }
}
