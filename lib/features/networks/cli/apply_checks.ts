// SPDX-License-Identifier: GPL-2.0-or-later
import { tagsIn } from "../../../model/vm.ts";
import { networkOf } from "../../../model/network.ts";
import { listed } from "../../../std/listed.ts";
import type { Planned, Refuse, Site } from "../../../cli/apply/kind.ts";

/** Checks networks, firewall groups and the VMs that use them, as they will be after `apply`. */
export async function checkState(
  steps: readonly Planned[],
  flawed: ReadonlySet<string>,
  site: Site,
  refuse: Refuse,
): Promise<void> {
  const vms = steps.filter(({ kind }) => kind === "vm");
  for (
    const step of steps.filter(({ kind, action }) => action === "delete" && /^(network|firewall)$/.test(kind))
  ) {
    await checkUnused(step, vms, flawed, site, refuse);
  }
  if (
    steps.some(({ kind, action }) =>
      action !== "none" && /^(network|firewall|address-set|port-forward)$/.test(kind)
    )
  ) {
    await (await import("./apply_references.ts")).checkReferences(steps, flawed, site, refuse);
  }
  const hasNetworks = steps.some(({ kind, vm }) => kind === "network" || vm?.def?.nets.some(networkOf));
  if (hasNetworks) {
    await (await import("./network_state.ts")).checkNetworks(
      steps,
      flawed,
      site,
      refuse,
    );
  }
}

/** A network or group can be pruned if no VM uses it afterwards, in the files or not. */
async function checkUnused(
  step: Planned,
  vms: readonly Planned[],
  flawed: ReadonlySet<string>,
  site: Site,
  refuse: Refuse,
): Promise<void> {
  const { kind, name } = step;
  const route = kind === "network" ? "GET /networks/{name}/vms" : "GET /firewalls/{name}/vms";
  const { items } = await site.cluster.call(route, { name });
  const byUuid = new Map(vms.map((vm) => [vm.uuid, vm]));
  const kept = tagsKept(site);
  const naming: string[] = [];
  const tagged: string[] = [];
  const lost = new Set<string>();
  for (const user of items.filter(({ name }) => !flawed.has(`vm/${name}`))) {
    const own = byUuid.get(user.vm);
    const def = own?.vm?.def;
    const tags = user.tags.filter((tag) =>
      !kept.has(tag) &&
      (!own || def?.nets.some(networkOf) && tagsIn(def.custom).includes(tag))
    );
    if (own && (user.named || user.tags.some((tag) => !kept.has(tag)))) step.after.push(own);
    if (!own && user.named) naming.push(user.name);
    if (tags.length > 0) tagged.push(user.name);
    for (const tag of tags) lost.add(tag);
  }
  if (naming.length > 0) refuse(step, "", `it is used by ${listed(naming)}, outside these files`);
  if (tagged.length === 0) return;
  const advice = "give the tag to another group in the files, or first apply this one without it";
  refuse(step, "", `it filters ${listed(tagged)} by ${listed([...lost])}; ${advice}`);
}

/** The tags of the groups in the files. */
export function tagsKept({ planned }: Site): ReadonlySet<string> {
  const groups = planned.entries().filter(([id]) => id.startsWith("firewall/"));
  return new Set(groups.flatMap(([, { wanted }]) => [wanted?.tags ?? []].flat().map(String)));
}
