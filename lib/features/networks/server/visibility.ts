// SPDX-License-Identifier: GPL-2.0-or-later
import { managedNicsIn } from "../../../host/nics.ts";
import { mayUseNetwork } from "../../../model/access/network_grant.ts";
import type { User } from "../../../model/access/principal.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import { tagsIn } from "../../../model/vm.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import type { HostNetworksOptions } from "./options.ts";

/** See NetworkPermissions.visibleTo. */
export async function visibleTo(user: User, o: HostNetworksOptions): Promise<ReadonlySet<string>> {
  const { scope = {} } = user;
  const skip = (): undefined => undefined;
  const [allNetworks, allGroups, forwards] = await Promise.all([
    o.networks.all(skip),
    o.firewalls.all(skip),
    o.forwards.all(skip),
  ]);
  const vms = [...o.inventory.vms()].filter((vm) => isInScope(vm, scope));
  const uuids = new Set(vms.map(({ uuid }) => uuid));
  const tags = new Set(tagsIn([scope.custom ?? [], ...vms.map(({ custom }) => custom)].flat()));
  const nics = allNetworks.size > 0 && uuids.size > 0 ? await nicsOf(uuids, o) : [];
  const networks = [...allNetworks.values()].filter(({ name, users }) =>
    mayUseNetwork(user, name, users) || nics.some(({ network }) => network === name)
  );
  const tagged = [...allGroups.values()].filter((group) => group.tags.some((tag) => tags.has(tag)));
  const groups = [
    ...scope.firewalls ?? [],
    ...networks.flatMap(({ firewall }) => firewall || []),
    ...nics.flatMap(({ firewall }) => firewall),
    ...tagged.map(({ name }) => name),
  ];
  return new Set([
    ...networks.map(({ name }) => `network:${name}`),
    ...groups.map((name) => `group:${name}`),
    ...tags.values().map((tag) => `tag:${tag}`),
    ...forwards.values().filter(({ vm }) => uuids.has(vm)).map(({ name }) => `port-forward:${name}`),
  ]);
}

async function nicsOf(
  vms: ReadonlySet<string>,
  { monitor, search }: HostNetworksOptions,
): Promise<readonly ManagedNic[]> {
  const nics = [...vms].flatMap((vm) => managedNicsIn(monitor.domain(vm)?.xml));
  for await (const { vm, xml } of search("", (vm) => vms.has(vm))) {
    if (vms.has(vm)) nics.push(...managedNicsIn(xml));
  }
  return nics;
}
