// SPDX-License-Identifier: GPL-2.0-or-later
/** Which firewall groups the VMs of the cluster have before and after an edit of a group or network. */
import { tagsIn } from "../../../model/vm.ts";
import { managedNicsIn } from "../../../host/nics.ts";
import { isSameData } from "../../../std/json.ts";
import { objectsAround } from "../../../vm/associations/providers.ts";
import type { ObjectEdit, VmSelector } from "../../../vm/interfaces/hooks.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import type { Network } from "../schema/networks.ts";
import type { TaggedGroup } from "./membership.ts";
import type { Networks } from "./networks.ts";
import { NETWORKS } from "./objects.ts";

type Nic = Pick<ManagedNic, "network" | "firewall">;

/** See AssociationProvider.selectors. */
export async function groupSelectors(
  service: Networks,
  edit: ObjectEdit,
): Promise<{ readonly before: VmSelector; readonly after: VmSelector } | undefined> {
  const membership = (object: unknown): unknown =>
    Object(object)[edit.kind === NETWORKS.name ? "firewall" : "tags"];
  if (isSameData(membership(edit.before), membership(edit.after))) return undefined;
  const networks = await objectsAround(service.objects.networks, edit);
  const groups = await objectsAround(service.objects.firewalls.stored, edit);
  const nics = await nicsByVm(service, networks.before);
  return {
    before: selector(nics, networks.before, groups.before),
    after: selector(nics, networks.after, groups.after),
  };
}

/** The same result as originsOf, with the groups looked up by tag. */
function selector(
  nicsOf: ReadonlyMap<string, readonly Nic[]>,
  networks: readonly Network[],
  groups: readonly TaggedGroup[],
): VmSelector {
  const existing = new Set(groups.map(({ name }) => name));
  const ofNetwork = new Map(networks.map(({ name, firewall }) => [name, firewall]));
  const byTag = Map.groupBy(
    groups.flatMap(({ name, tags }) => tags.map((tag) => ({ name, tag }))),
    ({ tag }) => tag,
  );
  return ({ uuid, custom }) => {
    const nics = nicsOf.get(uuid);
    if (nics === undefined) return [];
    const names = [
      ...nics.flatMap(({ network, firewall }) => [...firewall, ofNetwork.get(network) ?? ""]),
      ...tagsIn(custom).flatMap((tag) => byTag.get(tag) ?? []).map(({ name }) => name),
    ];
    return [...new Set(names)].filter((name) => existing.has(name));
  };
}

/**
 * The managed NICs of all VMs. The address claims list them in a few files. Definitions are only read for
 * networks that assign no addresses.
 */
async function nicsByVm(
  service: Networks,
  networks: readonly Network[],
): Promise<ReadonlyMap<string, readonly Nic[]>> {
  const nics = new Map<string, Nic[]>();
  if (networks.length === 0) return nics;
  const add = (vm: string, found: readonly Nic[]): void => {
    if (found.length > 0) nics.set(vm, [...nics.get(vm) ?? [], ...found]);
  };
  const { addresses } = await service.host();
  await addresses.read();
  for (const network of networks) {
    for (const { vm, groups = [] } of addresses.of(network)) {
      add(vm, [{ network: network.name, firewall: groups }]);
    }
    if (network.subnet) continue;
    for await (const { vm, xml } of service.definitionsOn(network.name)) add(vm, managedNicsIn(xml));
  }
  // This host's latest NICs may not have their claims yet.
  for (const { uuid, xml } of service.localDomains()) add(uuid, managedNicsIn(xml));
  return nics;
}
