// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks the state that the files describe, which no dry run against today's cluster can see. */
import { ifAnswered } from "../../client/optional.ts";
import { networkOf } from "../../model/network.ts";
import { allDisks, isWritten, type Vmdef } from "../../model/vm.ts";
import { listed } from "../../std/listed.ts";
import type { Declaration, Planned, Refuse } from "./declared.ts";
import { idOf, type Site } from "./kind.ts";
import { tagsKept } from "../../features/networks/cli/apply.ts";

/** @returns the pruned VMs that have to go first, because others get their addresses */
export async function checkWhole(
  steps: readonly Planned[],
  { objects }: Declaration,
  site: Site,
  refuse: Refuse,
): Promise<ReadonlySet<Planned>> {
  const byId = new Map(steps.map((step) => [idOf(step), step]));
  // What has a mistake of its own has no step, and must not cause more.
  const flawed = new Set(objects.map(idOf)).difference(byId);
  for (const step of steps) {
    for (const { id, field } of step.needs ?? []) {
      const needed = byId.get(id);
      if (needed?.action === "delete") refuse(step, field, `needs ${id}, which the files no longer declare`);
      else if (needed?.action === "create" || needed?.action === "restore") step.after.push(needed);
    }
  }
  const vms = steps.filter(({ kind }) => kind === "vm");
  checkExclusive(vms, refuse);
  for (
    const step of steps.filter(({ kind, action }) => action === "delete" && /^(network|firewall)$/.test(kind))
  ) {
    await checkUnused(step, vms, flawed, site, refuse);
  }
  const hasNetworks = steps.some(({ kind, vm }) => kind === "network" || vm?.def?.nets.some(networkOf));
  if (hasNetworks) {
    await (await import("../../features/networks/cli/network_state.ts")).checkNetworks(
      steps,
      flawed,
      site,
      refuse,
    );
  }
  return new Set(vms.flatMap(({ after }) => after.filter(({ action }) => action === "delete")));
}

/** What only one VM can have, each with its field. */
function exclusive(def: Vmdef | undefined): readonly (readonly [what: string, field: string])[] {
  if (def === undefined) return [];
  return [
    ...allDisks(def).filter(isWritten).map(({ path }) => [`disk ${path}`, ""] as const),
    ...def.nets.flatMap(({ mac }, at) => mac ? [[`MAC address ${mac}`, `nets[${at}]`] as const] : []),
    ...["", "auto"].includes(def.genid) ? [] : [[`generation ID ${def.genid}`, "genid"] as const],
  ];
}

/** The cluster compares with the VMs that exist. A pruned one passes its MAC addresses on. */
function checkExclusive(vms: readonly Planned[], refuse: Refuse): void {
  const takers = new Map<string, Planned>();
  const leaving = new Map(
    vms.filter(({ action }) => action === "delete")
      .flatMap((step) => exclusive(step.vm?.now?.def).map(([what]) => [what, step] as const)),
  );
  for (const step of vms) {
    const had = new Set(exclusive(step.vm?.now?.def).map(([what]) => what));
    for (const [what, field] of exclusive(step.vm?.def).filter(([what]) => !had.has(what))) {
      const first = takers.getOrInsert(what, step);
      if (first !== step) refuse(step, "", `${what} is also used by ${first.name}`);
      const giver = field === "" ? undefined : leaving.get(what);
      if (giver === undefined) continue;
      step.after.push(giver);
      step.vm?.inherited.add(field).add(`${field}.mac`);
    }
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
  // Older hosts only tell when it is deleted.
  const { items = [] } = await ifAnswered(site.cluster.call(route, { name })) ?? {};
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
      (!own || def?.nets.some(networkOf) && def.custom.some(({ name, value }) => `${name}=${value}` === tag))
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
