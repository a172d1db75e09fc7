// SPDX-License-Identifier: GPL-2.0-or-later
import { tapOf } from "../../../../domain_xml/managed_nics.ts";
import { peersOf } from "../../model/rules.ts";
import type { Facts } from "../facts.ts";
import type { Plan, Port } from "../plan.ts";
import { translationKey } from "./translations.ts";

const RETIRED_MAX = 1_000;
/** Longer than the kernel keeps an idle UDP flow. */
const CLOSED_MS = 300_000;

/** Adds what running guests still need of the old plan, and what virtxd does not know at the moment. */
export function completed(plan: Plan, old: Plan, { links }: Facts): Plan {
  const devices = new Set(links.map(({ ifname }) => ifname));
  const key = ({ network, mac }: Port): string => `${network} ${mac}`;
  const wanted = new Set(plan.ports.map(key));
  const kept = old.ports.filter((port) =>
    !wanted.has(key(port)) && devices.has(tapOf(port.network, port.mac))
  );
  const lacking = <T extends { name: string }>(
    now: readonly T[],
    before: readonly T[],
    names: string[],
  ): T[] => before.filter(({ name }) => names.includes(name) && now.every((one) => one.name !== name));
  const hosts = Object.keys({ ...plan.isPartial && old.hosts, ...plan.hosts }).sort();
  const keptGroups = lacking(plan.groups, old.groups, kept.flatMap(({ groups }) => groups));
  const keptPeers = peersOf(keptGroups);
  const undecided = new Set(plan.undecided);
  const peers = [
    ...Object.entries(old.peers ?? {}).filter(([peer]) => keptPeers.includes(peer)),
    ...Object.entries(plan.peers ?? {}).map(([peer, addresses]) => {
      const before = /^(group|tag):/.test(peer) ? old.peers?.[peer] ?? [] : [];
      return [peer, [...new Set([...addresses, ...before.filter((address) => undecided.has(address))])]];
    }),
  ];
  return {
    ...plan,
    retired: retiredForwards(plan, old),
    peers: Object.fromEntries(peers),
    hosts: Object.fromEntries(hosts.map((host) => [host, plan.hosts[host] ?? old.hosts[host] ?? null])),
    networks: [
      ...plan.networks.map((network) => {
        const before = plan.isPartial && old.networks.find(({ id }) => id === network.id);
        return before ? { ...network, names: [...new Map([...before.names, ...network.names])] } : network;
      }),
      ...lacking(plan.networks, old.networks, kept.map(({ network }) => network)),
    ],
    groups: [...plan.groups, ...keptGroups],
    ports: [...plan.ports, ...kept.map((port) => ({ ...port, isNew: false }))],
  };
}

function retiredForwards({ networks, forwards = [] }: Plan, old: Plan): Plan["retired"] {
  const current = new Set(forwards.map(translationKey));
  const names = new Set(networks.map(({ name }) => name));
  const now = Date.now();
  return [
    ...(old.retired ?? []).map(({ closedUntil = 0, ...one }) =>
      closedUntil > now ? { ...one, closedUntil } : one
    ),
    ...(old.forwards ?? []).map((one) => ({ ...one, closedUntil: now + CLOSED_MS })),
  ].filter((one) => names.has(one.network) && !current.has(translationKey(one))).slice(-RETIRED_MAX);
}
