// SPDX-License-Identifier: GPL-2.0-or-later
/** Which NICs have a firewall group, and which addresses a named peer stands for. */
import { type CustomField, tagsIn } from "../../../model/vm.ts";
import { subnetsOf } from "../model/addresses.ts";
import { namedPeer } from "../schema/rule_terms.ts";
import type { AddressSet, Firewall, Network } from "../schema/networks.ts";
import type { Claim } from "./addresses.ts";

export type TaggedGroup = Pick<Firewall, "name" | "tags">;

/** What a host knows of the whole cluster. */
export interface PeerView {
  /** Also those that leave this host out. */
  readonly allNetworks: readonly Network[];
  readonly firewalls: readonly Firewall[];
  readonly setOf: (name: string) => AddressSet | undefined;
  readonly claimsOf: (network: Network) => readonly Claim[];
  readonly vmOf: (
    uuid: string,
  ) => { readonly name: string; readonly custom: readonly CustomField[] } | undefined;
}

/** A NIC's groups, each with the reason for it. @param named those that the NIC itself names */
export function originsOf(
  named: readonly string[],
  network: Network | undefined,
  tags: readonly string[],
  groups: readonly TaggedGroup[],
): ReadonlyMap<string, string> {
  const origins = new Map(named.map((name) => [name, "NIC"]));
  const add = (name: string, origin: string): unknown =>
    origins.set(name, [origins.get(name) ?? [], origin].flat().join(", "));
  if (network?.firewall) add(network.firewall, "network");
  for (const group of groups) {
    for (const tag of group.tags) if (tags.includes(tag)) add(group.name, `tag ${tag}`);
  }
  return origins;
}

/** The addresses of those peers that exist, and those of the VMs that this host does not know. */
export function resolvePeers(
  names: readonly string[],
  view: PeerView,
): { readonly peers: Record<string, readonly string[]>; readonly undecided: readonly string[] } {
  const peers: Record<string, readonly string[]> = {};
  const ofVms = new Map<string, string[]>();
  const groups = view.firewalls.filter(({ name }) => names.includes(`group:${name}`));
  for (const peer of names) {
    const { kind, name = "" } = namedPeer(peer) ?? {};
    const network = kind === "network" && view.allNetworks.find((one) => one.name === name);
    const set = kind === "set" && view.setOf(name);
    if (network && network.subnet) peers[peer] = subnetsOf(network).map(String);
    if (set) peers[peer] = set.addresses;
    if (kind === "tag" || kind === "group" && groups.some((one) => one.name === name)) ofVms.set(peer, []);
  }
  const undecided: string[] = [];
  for (const network of ofVms.size > 0 ? view.allNetworks : []) {
    const subnets = subnetsOf(network);
    for (const claim of view.claimsOf(network).filter(({ vm }) => vm !== "")) {
      const vm = view.vmOf(claim.vm);
      const tags = tagsIn(vm?.custom ?? []);
      const own = originsOf(claim.groups ?? [], network, tags, groups).keys();
      const matched = [...tags.map((tag) => `tag:${tag}`), ...own.map((name) => `group:${name}`)];
      for (const list of vm ? matched.map((peer) => ofVms.get(peer)) : [undecided]) {
        list?.push(...subnets.map((subnet) => subnet.at(claim.index)));
      }
    }
  }
  for (const [peer, addresses] of ofVms) peers[peer] = addresses.sort();
  return { peers, undecided };
}
