// SPDX-License-Identifier: GPL-2.0-or-later
/** Compares what protects a VM in two clusters: by what the rules allow, not by the names of groups. */
import { networkOf, type Weakening, WEAKENING_PREFIX } from "../../../model/network.ts";
import { type Net, tagsIn, type Vmdef } from "../../../model/vm.ts";
import { byName } from "../../../std/by_name.ts";
import { given } from "../../../std/given.ts";
import { listed } from "../../../std/listed.ts";
import { sha256 } from "../../../std/sha256.ts";
import { hasRouter } from "../model/addresses.ts";
import { openedServices } from "../model/filter_comparison.ts";
import type { Rule } from "../model/rules.ts";
import type { AddressSet, Firewall, Network } from "../schema/networks.ts";
import { type Filter, type NicProtection, ProtectionSchema } from "../schema/protection.ts";
import { type Direction, DIRECTIONS, namedPeer } from "../schema/rule_terms.ts";
import { originsOf, resolvePeers } from "./membership.ts";
import { policyOf, remotesOf } from "./policy.ts";

/** The filters are sent with the definition, whose size is limited. */
const FILTERS_MAX_CHARACTERS = 200_000;
/** A larger set only equals one with the same addresses. */
const SET_MAX_ADDRESSES = 1_000;
const OPEN: Filter = { rules: [], otherwise: "allow" };
const TOO_LARGE = "its rules differ, and are too many to compare";

/** A cluster's objects, by name. */
export interface FirewallObjects {
  readonly networks: ReadonlyMap<string, Network>;
  readonly groups: ReadonlyMap<string, Firewall>;
  readonly sets: ReadonlyMap<string, AddressSet>;
}

/** For each NIC on a managed network. Equal objects give equal JSON. */
export function protectionOf(def: Vmdef, objects: FirewallObjects): readonly NicProtection[] {
  const nics = def.nets.flatMap((net) => nicProtection(net, def, objects) ?? []);
  if (JSON.stringify(nics).length <= FILTERS_MAX_CHARACTERS) return nics;
  return nics.map((nic) => ({ ...nic, filters: digestOf(nic.filters) }));
}

/** One for each NIC that has less protection here. @param told another cluster's protectionOf */
export function weakenings(told: unknown, def: Vmdef, objects: FirewallObjects): readonly Weakening[] {
  const nics = ProtectionSchema.safeParse(told).data;
  if (nics === undefined) {
    const text = "its firewall may be weaker: the source's rules cannot be read";
    return [{ text, macs: def.nets.map(({ mac }) => mac) }];
  }
  const pairs = def.nets.flatMap((net) => {
    const old = nics.find(({ mac }) => mac === net.mac);
    const next = nicProtection(net, def, objects);
    // On a network that is missing, the VM does not start at all.
    return old && (next || !networkOf(net)) ? [{ net, old, next }] : [];
  });
  const renamed = new Map(
    pairs.flatMap(({ old, next }) =>
      next ? [[`network:${old.network.name}`, `network:${next.network.name}`] as const] : []
    ),
  );
  return pairs.flatMap(({ net, old, next }) => {
    const reasons = [
      ...filterLosses(old, next, renamed),
      ...next ? networkLosses(old.network, next.network) : [],
    ];
    const nic = `NIC ${net.mac} on ${networkOf(net) ?? net.name}`;
    const text = `${WEAKENING_PREFIX} ${nic} is weaker: ${reasons.join(", and ")}`;
    return reasons.length === 0 ? [] : [{ text, macs: [net.mac] }];
  });
}

function nicProtection(net: Net, { custom }: Vmdef, objects: FirewallObjects) {
  const network = objects.networks.get(networkOf(net) ?? "");
  if (network === undefined) return undefined;
  const allGroups = [...objects.groups.values()].sort(byName);
  const groups = [...originsOf(net.firewall ?? [], network, tagsIn(custom), allGroups).keys()].sort();
  const filterOf = (direction: Direction): Filter => {
    const { rules, otherwise } = policyOf({ groups: allGroups }, { groups }, direction);
    return {
      otherwise,
      rules: rules.map(({ rule }) => ({
        protocol: rule.protocol,
        ...given({ ports: rule.ports, action: rule.action, peers: peersOf(rule, objects) }),
      })),
    };
  };
  const { name, driver, guard, nat, routed, reach } = network;
  return {
    mac: net.mac,
    network: { name, driver, guard, nat, routed, reach },
    groups,
    filters: { in: filterOf("in"), out: filterOf("out") },
  };
}

function peersOf(rule: Rule, { networks, groups, sets }: FirewallObjects): readonly string[] | undefined {
  const { remote = "" } = rule;
  const { peers } = resolvePeers([remote], {
    allNetworks: [...networks.values()],
    firewalls: [...groups.values()],
    setOf: (name) => sets.get(name),
    claimsOf: () => [],
    vmOf: () => undefined,
  });
  const addresses = peers[remote];
  if (addresses === undefined) return remotesOf({ peers }, rule);
  if (namedPeer(remote)?.kind !== "set") return [remote];
  return addresses.length > SET_MAX_ADDRESSES ? [`set:${digestOf(addresses.toSorted())}`] : addresses;
}

/** @param renamed the peers here that stand for those of the other cluster */
function filterLosses(
  { filters, groups }: NicProtection,
  next: ReturnType<typeof nicProtection>,
  renamed: ReadonlyMap<string, string>,
): readonly string[] {
  const own = next?.filters ?? { in: OPEN, out: OPEN };
  if (groups.length === 0) return [];
  if (!next?.groups.length) return [`no group filters it, instead of ${listed(groups)}`];
  if (typeof filters === "string") return filters === digestOf(own) ? [] : [TOO_LARGE];
  const losses = DIRECTIONS.flatMap((direction) => {
    const { rules, otherwise } = filters[direction];
    const translated = rules.map((rule) => ({
      ...rule,
      ...given({ peers: rule.peers?.map((peer) => renamed.get(peer) ?? peer) }),
    }));
    const opened = openedServices({ otherwise, rules: translated }, own[direction]);
    if (opened === undefined) return [TOO_LARGE];
    return opened.length === 0 ? [] : [`it allows more ${direction}bound traffic (${listed(opened)})`];
  });
  const missing = groups.filter((name) => !next.groups.includes(name));
  return losses.length > 0 && missing.length > 0 ? [...losses, `it lacks group ${listed(missing)}`] : losses;
}

function* networkLosses(old: NicProtection["network"], next: NicProtection["network"]): Generator<string> {
  if (old.guard && !next.guard) yield "the network has no guard";
  if (old.driver !== "overlay") return;
  if (!hasRouter(old) && (next.driver !== "overlay" || hasRouter(next))) {
    return yield "the network is not isolated";
  }
  const routed = next.driver === "overlay" ? next.routed ?? [] : ["ipv4"] as const;
  if (routed.some((family) => !old.routed?.includes(family))) yield "the network can be reached from outside";
  const reaching = (peers: readonly string[]): Filter => ({
    rules: [{ protocol: "any", peers }],
    otherwise: "drop",
  });
  if (hasRouter(next) && openedServices(reaching(old.reach), reaching(next.reach))?.length !== 0) {
    yield "the network reaches more private ranges";
  }
}

function digestOf(value: unknown): string {
  return sha256(JSON.stringify(value));
}
