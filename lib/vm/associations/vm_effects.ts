// SPDX-License-Identifier: GPL-2.0-or-later
/** The effects of creating, changing, migrating or deleting one VM. */
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { neededGrants } from "../../model/access/network_grant.ts";
import type { User } from "../../model/access/principal.ts";
import type { Association } from "../../model/association.ts";
import { type Effect, effectOn, effectsBetween, UNKNOWN_EFFECT } from "../../model/effect.ts";
import { networkOf } from "../../model/network.ts";
import { named } from "../../model/storage/snapshot_tree.ts";
import type { Vmdef } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import type { VmHooks } from "../interfaces/hooks.ts";

/** A VM before and after a change. A side is undefined if the VM does not exist then. */
export interface VmChange {
  readonly uuid: string;
  readonly before: Vmdef | undefined;
  readonly after: Vmdef | undefined;
  /** The host to which it migrates. */
  readonly target?: string | undefined;
  /** The data that a new team would get with the VM. It is only read if there is such a team. */
  readonly history?: { readonly xml: string; readonly hasBackups: () => Promise<boolean> };
}

interface EffectSources {
  readonly hooks: Pick<VmHooks, "associations" | "teams" | "networks">;
  readonly associationsOf: (def: Vmdef, host?: string) => Promise<readonly Association[]>;
}

/** @throws VirtxError of the storage */
export async function vmEffects(sources: EffectSources, change: VmChange): Promise<readonly Effect[]> {
  const { uuid, before, after, target } = change;
  if (!target && before && after && isSameData(selectedBy(before), selectedBy(after))) return [];
  const [had, has] = await Promise.all([
    before && sources.associationsOf(before),
    after && sources.associationsOf(after, target),
  ]);
  const vm = { name: (after ?? before)?.name ?? "", ...before && { uuid } };
  const effects = effectsBetween(vm, had ?? [], has ?? []);
  if (after === undefined) {
    return effects.filter(({ change }) => change === "loses").map((effect) => ({ ...effect, deleted: true }));
  }
  if (before && !target && sources.hooks.associations.some((provider) => provider.isIncomplete?.(before))) {
    effects.push(UNKNOWN_EFFECT);
  }
  const isNew = ({ name }: User): boolean =>
    effects.some((effect) => effect.change === "gains" && effect.kind === "team" && effect.name === name);
  const newTeams = before ? sources.hooks.teams().filter(isNew) : [];
  if (newTeams.length === 0) return effects;

  const shared = await historyKinds(change);
  for (const team of newTeams) {
    const handedOver = [
      ...(await foreignNetworks(sources, team, after)).map((name) =>
        effectOn(vm, "keeps", { kind: "network", name })
      ),
      ...shared.map((kind) => effectOn(vm, "shares", { kind, name: "" })),
    ];
    effects.push(...handedOver.map((effect) => ({ ...effect, team: team.name })));
  }
  return effects;
}

/** All of a definition by which anything selects a VM. Other changes need no look at the storage. */
function selectedBy({ name, custom, vlanid, nets }: Vmdef): unknown {
  return [name, custom, vlanid, nets.map(({ name, nettype, firewall = [] }) => [name, nettype, firewall])];
}

async function historyKinds({ history }: VmChange): Promise<readonly string[]> {
  if (history === undefined) return [];
  const hasSnapshots = named(readTree(history.xml)).length > 0;
  return [...await history.hasBackups() ? ["backup"] : [], ...hasSnapshots ? ["snapshot"] : []];
}

/** The networks of a VM to which a team could not have connected it. */
async function foreignNetworks({ hooks }: EffectSources, team: User, def: Vmdef): Promise<readonly string[]> {
  const managed = def.nets.flatMap((net) => networkOf(net) ?? []);
  const usable = managed.length > 0 ? await hooks.networks?.usableBy(team) ?? [] : [];
  const grants = team.scope?.networks;
  const bridges = def.nets.filter((net) => !networkOf(net)).flatMap((net) => neededGrants(net, def.vlanid));
  return [
    ...new Set([
      ...managed.filter((name) => !usable.includes(name)),
      ...bridges.filter((grant) => grants?.includes(grant) === false),
    ]),
  ];
}
