// SPDX-License-Identifier: GPL-2.0-or-later
import { tagsIn } from "../../../model/vm.ts";
import { peersOf } from "../model/rules.ts";
import { namedPeer } from "../schema/rule_terms.ts";
import type { NetworkObjects } from "./options.ts";
import type { Tenant } from "./host_plan.ts";
import { originsOf } from "./membership.ts";

/**
 * Reads the objects that a VM depends on, and those that are new to this host, so that a start costs the same
 * however many others there are. Changes to those are pushed to all hosts, and polled.
 */
export async function readNeededObjects(
  { networks, firewalls, sets, forwards }: NetworkObjects,
  { nics, custom }: Pick<Tenant, "nics" | "custom">,
): Promise<void> {
  await Promise.all([networks.readNew(nics.map(({ network }) => network)), forwards.readNew([])]);
  const groupNames = (): readonly string[] => {
    const known = [...firewalls.cached.values()];
    return nics.flatMap(({ network, firewall }) => [
      ...originsOf(firewall, networks.cachedOf(network), tagsIn(custom), known).keys(),
    ]);
  };
  await firewalls.stored.readNew(groupNames());
  const groups = firewalls.cached;
  const peers = peersOf(groupNames().flatMap((name) => groups.get(name) ?? [])).map((peer) =>
    namedPeer(peer)
  );
  await sets.readNew(peers.flatMap((peer) => peer?.kind === "set" ? peer.name : []));
}
