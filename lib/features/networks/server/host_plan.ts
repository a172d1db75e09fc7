// SPDX-License-Identifier: GPL-2.0-or-later
import { GROUP_NAME } from "../../../model/network.ts";
import type { CustomField } from "../../../model/vm.ts";
import { byName } from "../../../std/by_name.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import type { Firewall, Network } from "../schema/networks.ts";
import type { Claim } from "./addresses.ts";
import type { Plan, Port } from "./plan.ts";

/** A VM that this host has or expects. */
export interface Tenant {
  readonly uuid: string;
  readonly nics: readonly ManagedNic[];
  readonly custom: readonly CustomField[];
  /** See Port.isNew. */
  readonly isNew: boolean;
}

/** What one host knows. */
export interface HostView extends Pick<Plan, "self" | "hosts" | "isPartial"> {
  readonly networks: readonly Network[];
  readonly firewalls: readonly Firewall[];
  /** If two have the same NIC, the later one counts. */
  readonly tenants: readonly Tenant[];
  readonly claimsOf: (network: Network) => readonly Claim[];
  readonly nameOf: (vm: string) => string | undefined;
}

/** The same view always gives the same plan. */
export function hostPlan({ networks, firewalls, tenants, claimsOf, nameOf, ...cluster }: HostView): Plan {
  const local = new Set(tenants.map(({ uuid }) => uuid));
  const indexes = new Map<string, number>(), ports = new Map<string, Port>();
  const planned = networks.toSorted(byName).map((network) => {
    const names: [number, string][] = [];
    for (const { index, mac, vm } of claimsOf(network)) {
      if (local.has(vm)) indexes.set(`${network.name} ${mac} ${vm}`, index);
      const label = network.driver === "overlay" && dnsLabel(nameOf(vm) ?? "");
      if (label) names.push([index, label]);
    }
    return { ...network, names: names.sort(([a], [b]) => a - b) };
  });
  for (const { uuid, nics, custom, isNew } of tenants) {
    const tagged = firewalls.filter(({ tags }) =>
      custom.some(({ name, value }) => tags.includes(`${name}=${value}`))
    );
    for (const { network, mac, firewall } of nics) {
      // virsh can put any text into the metadata. Such a NIC stays closed.
      if (!networks.some(({ name }) => name === network) || firewall.some((one) => !GROUP_NAME.test(one))) {
        continue;
      }
      const groups = [...new Set([...firewall, ...tagged.map(({ name }) => name)])].sort();
      const key = `${network} ${mac}`, index = indexes.get(`${key} ${uuid}`);
      // A copy that virsh made has the same MAC address, but not the claim.
      if (index || !ports.get(key)?.index) ports.set(key, { network, mac, index, groups, isNew });
    }
  }
  const used = new Set(ports.values().flatMap(({ groups }) => groups));
  return {
    ...cluster,
    networks: planned,
    groups: firewalls.filter(({ name }) => used.has(name)).sort(byName).map(({ name, rules }) => ({
      name,
      rules: rules.map(({ description: _, ...rule }) => rule),
    })),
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
