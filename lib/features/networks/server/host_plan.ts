// SPDX-License-Identifier: GPL-2.0-or-later
import { GROUP_NAME } from "../../../model/network.ts";
import { type CustomField, tagsIn } from "../../../model/vm.ts";
import { byName } from "../../../std/by_name.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import type { Forward, Network } from "../schema/networks.ts";
import { originsOf, type PeerView, resolvePeers } from "./membership.ts";
import { peersOf } from "../model/rules.ts";
import { forwardTarget, macOf } from "./addresses.ts";
import type { Plan, Port } from "./plan.ts";
import { rangesOf } from "../model/forwards.ts";

/** A VM that this host has or expects. */
export interface Tenant {
  readonly uuid: string;
  readonly nics: readonly ManagedNic[];
  readonly custom: readonly CustomField[];
  /** See Port.isNew. */
  readonly isNew: boolean;
}

/** What one host knows. */
export interface HostView extends PeerView, Pick<Plan, "self" | "hosts" | "isPartial"> {
  readonly networks: readonly Network[];
  readonly forwards: readonly Forward[];
  /** If two have the same NIC, the later one counts. */
  readonly tenants: readonly Tenant[];
}

/** The same view always gives the same plan. */
export function hostPlan(view: HostView): Plan {
  const { self, hosts, isPartial, networks, firewalls, tenants, claimsOf, vmOf } = view;
  const forwards: (Forward & { index: number })[] = [];
  const local = new Set(tenants.map(({ uuid }) => uuid));
  const indexes = new Map<string, number>(), ports = new Map<string, Port>();
  const extras = new Map<string, number[]>();
  const planned = networks.toSorted(byName).map((network) => {
    const names: [number, string][] = [];
    const claims = claimsOf(network);
    const published = new Set(network.routed?.length ? claims.filter(({ vm }) => vm !== "") : []);
    for (const forward of view.forwards.filter((one) => one.network === network.name && network.nat)) {
      const target = forwardTarget(claims, forward);
      if (!target || !vmOf(target.vm) && !isPartial) continue;
      published.add(target);
      forwards.push(...rangesOf(forward).map((ports) => ({ ...forward, ports, index: target.index })));
    }
    for (const { index, mac, vm, extraOf } of claims) {
      if (extraOf) {
        extras.getOrInsert(`${network.name} ${extraOf} ${vm}`, []).push(index);
        continue;
      }
      if (local.has(vm)) indexes.set(`${network.name} ${mac} ${vm}`, index);
      const label = network.driver === "overlay" && dnsLabel(vmOf(vm)?.name ?? "");
      if (label) names.push([index, label]);
    }
    return {
      ...network,
      names: names.sort(([a], [b]) => a - b),
      published: Array.from(published, (claim) => [claim.index, macOf(claim)] as const).sort(([a], [b]) =>
        a - b
      ),
    };
  });
  for (const { uuid, nics, custom, isNew } of tenants) {
    for (const { network, mac, firewall } of nics) {
      const on = networks.find(({ name }) => name === network);
      // virsh can put any text into the metadata. Such a NIC stays closed.
      if (!on || firewall.some((one) => !GROUP_NAME.test(one))) continue;
      const origins = Object.fromEntries(originsOf(firewall, on, tagsIn(custom), firewalls));
      const groups = Object.keys(origins).sort();
      const key = `${network} ${mac}`, index = indexes.get(`${key} ${uuid}`);
      // A copy that virsh made has the same MAC address, but not the claim.
      if (index || !ports.get(key)?.index) {
        const extraIndexes = extras.get(`${key} ${uuid}`)?.sort((a, b) => a - b);
        ports.set(key, {
          network,
          mac,
          index,
          ...extraIndexes && { extraIndexes },
          groups,
          origins,
          vm: uuid,
          isNew,
        });
      }
    }
  }
  const used = new Set(ports.values().flatMap(({ groups }) => groups));
  const groups = firewalls.filter(({ name }) => used.has(name)).sort(byName).map(({ name, rules, deny }) => ({
    name,
    rules: rules.map(({ description: _, ...rule }) => rule),
    deny: deny?.map(({ description: _, ...rule }) => rule),
  }));
  const { peers, undecided } = resolvePeers(peersOf(groups), view);
  return {
    self,
    hosts,
    isPartial,
    networks: planned,
    groups,
    peers,
    undecided: isPartial ? undecided : [],
    forwards: forwards.sort(byName),
    ports: [...ports.keys()].sort().flatMap((key) => ports.get(key) ?? []),
  };
}

/** "Web 1.example.org" becomes "web-1". */
function dnsLabel(name: string): string {
  return name.toLowerCase().replace(/\..*/s, "").replace(/[^a-z\d]+/g, "-").slice(0, 63).replace(
    /^-|-$/g,
    "",
  );
}
