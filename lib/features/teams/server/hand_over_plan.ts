// SPDX-License-Identifier: GPL-2.0-or-later
/** What VMs would do to the quota of a team, counted as for a change of one of its members. */
import type { RouteContext } from "../../../api/route_context.ts";
import type { VmEntry } from "../../../cluster/inventory/inventory.ts";
import { LIMITED } from "../../../model/access/scope_text.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import type { HandOverPlan, Team } from "../../../model/api.gen.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { listed } from "../../../std/listed.ts";

/**
 * Only warns, since an administrator may exceed a quota.
 * @throws VirtxError no_such_vm; what reading definitions throws
 */
export async function planHandOver(
  { inventory, quotas }: Pick<RouteContext, "inventory" | "quotas">,
  { name, scope }: Team,
  uuids: readonly string[],
): Promise<HandOverPlan> {
  const gained = uuids.flatMap((uuid): readonly VmEntry[] => {
    const vm = inventory.vm(uuid);
    if (vm === undefined) throw unknownVm(uuid, "hand over");
    return isInScope(vm, scope) ? [] : [{ ...vm, custom: scope.custom ? [scope.custom] : [] }];
  });
  const { limits } = scope;
  if (limits === undefined || gained.length === 0) return { warnings: [] };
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
  return { warnings };
}
