// SPDX-License-Identifier: GPL-2.0-or-later
import { managedNicsIn } from "../../../host/nics.ts";
import { grantedFirewalls, mayUseNetwork } from "../../../model/access/network_grant.ts";
import type { User } from "../../../model/access/principal.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import { tagsIn } from "./membership.ts";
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
  const selectedBy = (own: ReadonlySet<string>): readonly string[] =>
    [...allGroups.values()].filter((group) => group.tags.some((tag) => own.has(tag))).map(({ name }) => name);
  const given = [
    ...scope.firewalls ?? [],
    ...networks.flatMap(({ firewall }) => firewall || []),
    ...selectedBy(new Set(tagsIn(scope.custom ? [scope.custom] : []))),
  ];
  const groups = [...given, ...nics.flatMap(({ firewall }) => firewall), ...selectedBy(tags)];
  // A scope that may join any group may have guessed another team's.
  const readable = grantedFirewalls(scope) ? groups : given;
  return new Set([
    ...networks.map(({ name }) => `network:${name}`),
    ...groups.map((name) => `group:${name}`),
    ...readable.map((name) => `rules:${name}`),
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
