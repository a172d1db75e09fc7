// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks the state that the files describe, which no dry run against today's cluster can see. */
import { allDisks, isWritten, type Vmdef } from "../../model/vm.ts";
import type { Declaration } from "./declared.ts";
import { idOf, type Planned, type Refuse, type Site } from "./kind.ts";

/** @returns the pruned VMs that have to go first, because others get their addresses */
export async function checkWhole(
  steps: readonly Planned[],
  { objects, kinds }: Declaration,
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
  for (const { checkState } of kinds) await checkState?.(steps, flawed, site, refuse);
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
