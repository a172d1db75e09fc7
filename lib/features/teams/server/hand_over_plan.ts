// SPDX-License-Identifier: GPL-2.0-or-later
/** What a hand-over means beyond the effects of its tags: the data that follows or cannot, and the quota. */
import type { RouteContext } from "../../../api/route_context.ts";
import type { VmEntry } from "../../../cluster/inventory/inventory.ts";
import { LIMITED } from "../../../model/access/scope_text.ts";
import { isInScope, matchesPattern } from "../../../model/access/vm_scope.ts";
import type { HandOverPlan, Team } from "../../../model/api.gen.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { grantedFirewalls } from "../../../model/access/network_grant.ts";
import { orFailure, VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { ISO_ROOT, isoNameIn } from "../../../model/storage/image.ts";
import { isBelow } from "../../../model/paths.ts";
import { allDisks, isWritten } from "../../../model/vm.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";
import { listed } from "../../../std/listed.ts";

/** How many definitions are read at a time. */
const CONCURRENCY = 16;

type Context = Pick<
  RouteContext,
  "inventory" | "quotas" | "data" | "definitionOf" | "ownersOf" | "endpoints"
>;

/**
 * Only warns, since an administrator may exceed a quota.
 * @throws VirtxError no_such_vm; what reading definitions throws
 */
export async function planHandOver(
  api: Context,
  team: Team,
  uuids: readonly string[],
): Promise<HandOverPlan> {
  const { scope } = team;
  const gained = uuids.flatMap((uuid): readonly VmEntry[] => {
    const vm = api.inventory.vm(uuid);
    if (vm === undefined) throw unknownVm(uuid, "hand over");
    return isInScope(vm, scope) ? [] : [{ ...vm, custom: scope.custom ? [scope.custom] : [] }];
  });
  if (gained.length === 0) return { warnings: [] };
  const ofData = await api.endpoints.onStorage(
    msg`plan the hand-over`,
    () => dataWarnings(api, team, gained),
  );
  return { warnings: [...ofData, ...await quotaWarnings(api, team, gained)] };
}

async function dataWarnings(api: Context, team: Team, vms: readonly VmEntry[]): Promise<readonly string[]> {
  const uuids = new Set(vms.map(({ uuid }) => uuid));
  const detached = Map.groupBy(await api.data?.disks(({ vm }) => uuids.has(vm)) ?? [], ({ vm }) => vm);
  const offers = await api.data?.offers() ?? [];
  const owners = api.ownersOf({ name: "", team: team.name });
  const firewalls = grantedFirewalls(team.scope);
  const lists = await mapConcurrently(CONCURRENCY, vms, async (vm) => {
    const def = await orFailure(api.definitionOf(vm));
    if (def instanceof VirtxError) return [`what cannot follow VM ${vm.name} is not known: ${def.message}`];
    const paths = allDisks(def).map(({ path }) => path);
    const follows = (detached.get(vm.uuid) ?? []).map(({ path }) => path).filter((path) =>
      !paths.includes(path)
    );
    const foreign: string[] = [];
    for (const { path } of allDisks(def).filter((disk) => disk.path !== "" && !isWritten(disk))) {
      const image = isoNameIn(path);
      const owner = image && await api.data?.imageOwner(image);
      if (owner && !owners.includes(owner)) foreign.push(`image "${image}"`);
      if (!isBelow(path, ISO_ROOT) && !offers.some((pattern) => matchesPattern(path, pattern))) {
        foreign.push(`disk "${path}"`);
      }
    }
    const groups = new Set(def.nets.flatMap(({ firewall = [] }) => firewall));
    for (const group of groups) {
      if (firewalls?.includes(group) === false) foreign.push(`firewall group "${group}"`);
    }
    return [
      follows.length > 0 &&
      `team "${team.name}" also gets the detached disks of VM ${vm.name}: ${listed(follows.toSorted())}`,
      foreign.length > 0 &&
      `VM ${vm.name} keeps ${
        listed(foreign)
      }, which team "${team.name}" does not get and cannot give to other VMs`,
    ];
  });
  return lists.flat().filter((warning) => warning !== false);
}

/** Counts as for a change of one of the team's members. */
async function quotaWarnings(
  { quotas }: Context,
  { name, scope }: Team,
  gained: readonly VmEntry[],
): Promise<readonly string[]> {
  const { limits } = scope;
  if (limits === undefined) return [];
  const { used, space, unsized } = await quotas.usageWith({ name: "", team: name, scope }, gained);
  const exceeded = (Object.keys(LIMITED) as (keyof typeof LIMITED)[])
    .filter((what) => (used[what] ?? 0) > (limits[what] ?? Infinity))
    .map((what) => `${used[what]} of ${limits[what]} ${LIMITED[what]}`);
  const unmeasured = [...new Set([...unsized, ...space?.unmeasured ?? []])];
  const warnings: string[] = [];
  if (exceeded.length > 0) {
    warnings.push(
      `team "${name}" then has ${listed(exceeded)}; over its quota, it may be unable to start VMs`,
    );
  }
  if (unmeasured.length > 0) {
    warnings.push(`team "${name}" may exceed its disk quota: ${listed(unmeasured)} cannot be measured now`);
  }
  return warnings;
}
