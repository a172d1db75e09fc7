// SPDX-License-Identifier: GPL-2.0-or-later
import { Subnet } from "../../../../model/definition/subnet.ts";
import { AddressRanges } from "../../model/address_ranges.ts";
import { GATEWAY_INDEX } from "../../model/addresses.ts";
import { portsOverlap, type Rule, ruleText } from "../../model/rules.ts";
import { type Direction, PROTOCOL_NUMBERS } from "../../schema/rule_terms.ts";
import type { Endpoint, Flow } from "../kernel/conntrack.ts";
import { indexesOf, type Plan } from "../plan.ts";
import { type Policy, policyOf, remotesOf } from "../policy.ts";
import { type Tap, tapsOf } from "./rules/filters.ts";
import { GATEWAY_SERVICES, type Tracking } from "./rules/syntax.ts";
import { zonesOf } from "./rules/zones.ts";
import { Translations } from "./translations.ts";

/** Linux, Windows and macOS choose a client's port from here on. */
const EPHEMERAL_PORTS_START = 32_768;
const DHCP_EXCHANGES = ["17 67 68", "17 68 67", "17 546 547", "17 547 546"];

interface Refusal {
  readonly vm: string;
  readonly reason: string;
}

/** Which end has opened a connection. Undefined if nothing tells. */
export function clientOf({ isPickedUp, source, natDestination }: Flow): "source" | "destination" | undefined {
  if (!isPickedUp) return "source";
  const isEphemeral = ({ port }: Endpoint): boolean => port >= EPHEMERAL_PORTS_START;
  if (isEphemeral(source) === isEphemeral(natDestination)) return undefined;
  return isEphemeral(source) ? "source" : "destination";
}

/** Tells which open connections a plan would not let begin. */
export class FlowVerdicts {
  readonly #translations: Translations;
  /** The filtered NICs, by zone and address. */
  readonly #taps = new Map<string, Tap>();
  /** For each zone, one filtered NIC of each network. */
  readonly #zones = new Map<number, Map<string, Tap>>();
  readonly #policies = new Map<string, Policy>();
  readonly #remotes = new Map<string, AddressRanges | undefined>();

  /** @param own the host's addresses */
  constructor(
    private readonly plan: Plan,
    own: readonly string[],
    private readonly tracking: Tracking | undefined,
  ) {
    this.#translations = new Translations(plan, own);
    const zones = zonesOf(plan);
    for (const tap of tapsOf(plan).filter(({ port }) => port.groups.length > 0)) {
      const zone = zones.get(tap.network.name) ?? 0;
      this.#zones.getOrInsertComputed(zone, () => new Map()).set(tap.network.name, tap);
      for (const index of indexesOf(tap.port)) {
        for (const subnet of tap.subnets) this.#taps.set(`${zone} ${subnet.at(index)}`, tap);
      }
    }
  }

  refusal(flow: Flow): Refusal | undefined {
    const forward = this.#translations.formerForward(flow);
    if (forward) return { vm: forward.vm, reason: `port forward ${forward.name} no longer leads there` };
    const client = clientOf(flow);
    if (client) return this.#filtered(client === "source" ? flow : reversed(flow));
    return this.#filtered(reversed(flow)) && this.#filtered(flow);
  }

  /** Whether it may belong to a filtered NIC by an address that virtxd has not assigned. */
  isUnattributable({ zone, source, natDestination }: Flow): boolean {
    const ends = [source.address, natDestination.address];
    return this.#zones.get(zone)?.values().some(({ network, subnets }) => {
      if (ends.some((address) => address.startsWith("fe80:"))) return true;
      if (network.guard && subnets.length > 0) return false;
      return zone !== 0 || subnets.some((subnet) => ends.some((address) => subnet.indexOf(address)));
    }) ?? false;
  }

  #filtered({ zone, protocol, source, destination, natSource, natDestination }: Flow): Refusal | undefined {
    if (DHCP_EXCHANGES.includes(`${protocol} ${source.port} ${destination.port}`)) return undefined;
    const sender = this.#taps.get(`${zone} ${source.address}`);
    const receiver = this.#taps.get(`${zone} ${natDestination.address}`);
    const asked = this.tracking === "br_netfilter" ? natDestination : destination;
    const isGatewayService = sender?.network.driver === "overlay" &&
      GATEWAY_SERVICES.includes(`${protocol} . ${asked.port}`) &&
      sender.subnets.some((subnet) => subnet.at(GATEWAY_INDEX) === asked.address);
    if (isGatewayService) return undefined;
    return (sender && this.#byRules(sender, "out", protocol, asked.port, asked.address)) ??
      (receiver && this.#byRules(receiver, "in", protocol, natDestination.port, natSource.address));
  }

  #byRules(
    tap: Tap,
    direction: Direction,
    protocol: number,
    port: number,
    remote: string,
  ): Refusal | undefined {
    const { rules, otherwise } = this.#policies.getOrInsertComputed(
      `${direction} ${tap.port.groups}`,
      () => policyOf(this.plan, tap.port, direction),
    );
    const peer = new Subnet(remote);
    const match = rules.find(({ rule }) =>
      (rule.protocol === "any" || PROTOCOL_NUMBERS[rule.protocol].some((number) => number === protocol)) &&
      (this.#remotesOf(rule)?.covers(peer) ?? true) &&
      (!rule.ports?.length || rule.ports.some((range) => portsOverlap(range, `${port}`)))
    );
    if (match ? !match.rule.action : otherwise === "allow") return undefined;
    const reason = match
      ? `${direction}bound rule ${ruleText(match.rule)} of group ${match.group}`
      : `no ${direction}bound rule allows it`;
    return { vm: tap.port.vm ?? "", reason };
  }

  #remotesOf(rule: Rule): AddressRanges | undefined {
    return this.#remotes.getOrInsertComputed(`${rule.action} ${rule.remote}`, () => {
      const remotes = remotesOf(this.plan, rule);
      return remotes && new AddressRanges(remotes);
    });
  }
}

export function reversed(flow: Flow): Flow {
  return {
    ...flow,
    source: flow.natDestination,
    destination: flow.natSource,
    natSource: flow.destination,
    natDestination: flow.source,
  };
}
