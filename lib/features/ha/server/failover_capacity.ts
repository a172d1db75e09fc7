// SPDX-License-Identifier: GPL-2.0-or-later
import { rulesOf } from "../../../model/placement_rules.ts";
import { mention, type Message, msg } from "../../../model/message.ts";
import type { PlacementVm } from "../../../placement/facts.ts";
import { compareIds, refusalMessage } from "../../../placement/ranking.ts";
import { type HaParts, hostName, whyNoHa } from "./observe/parts.ts";
import { failoverPlacement } from "./observe/placer.ts";

const CAUSE = "capacity for a failover";
const NAMED_MAX = 5;
const UNUSABLE = { code: "lost", message: "it takes no part in the failover" };

/**
 * Warns if the other hosts lack the memory to restart this host's VMs. It places them as a failover would:
 * by priority, each on its best host. Hosts that are down or in maintenance are reported elsewhere.
 * @throws VirtxError of the storage
 */
export async function reportFailoverCapacity(parts: HaParts): Promise<void> {
  const { self, health, hostSettings } = parts;
  const vms = protectedVms(parts);
  if (vms.length === 0) return void health.clear(CAUSE);
  const placement = failoverPlacement(parts, await hostSettings.all());
  const unusable = placement.hosts.map(({ uuid }) => uuid).filter((host) =>
    host === self || whyNoHa(parts, host)
  );
  using _lost = placement.close(unusable, UNUSABLE);
  const stranded: string[] = [];
  let why: Message | undefined;
  let nearest: { readonly host: string; readonly name: string } | undefined;
  for (const vm of vms) {
    const host = placement.best(vm);
    if (host !== undefined) {
      placement.move(vm, host);
      continue;
    }
    const full = placement.rank(vm).filter(({ obstacles }) =>
      obstacles.every(({ code, soft }) => soft || code === "memory" || code === "hugepages")
    );
    if (full.length > 0) stranded.push(`VM "${vm.name}"`);
    nearest ??= full[0];
    if (!why?.text) why = refusalMessage(full, 3);
  }
  if (nearest === undefined) return void health.clear(CAUSE);
  const names = stranded.slice(0, NAMED_MAX).join(", ") +
    (stranded.length > NAMED_MAX ? ` and ${stranded.length - NAMED_MAX} more` : "");
  const reason = msg`if host ${hostName(parts, self)} fails, no other host has the memory for ${names} (${
    why ?? ""
  })`;
  // It is another host that lacks the memory, so the settings of this one would not help.
  const target = mention.host(nearest.name, nearest.host);
  const remedy = msg`Stop or shrink VMs, add a host, or let host "${target}" take more with
    [virtx host set ${target} --memory-overcommit RATIO]`;
  // One cause: which VMs would be left over changes with every placement.
  health.report(CAUSE, { code: "ha_no_capacity", reason, remedy });
}

/** The VMs of this host that others would restart, in the order in which they get room. */
function protectedVms({ self, records, monitor, inventory }: HaParts): PlacementVm[] {
  const arch = inventory.host(self)?.def.cpuarch.arch;
  return [...records.known].flatMap(([uuid, { value: record }]) => {
    if (record?.host !== self || record.isDisabled || record.desired !== "running") return [];
    const vm = monitor.demand(uuid);
    if (vm === undefined || record.policy.class !== "anywhere" || record.unfit !== undefined) return [];
    return { ...vm, host: self, arch, rules: rulesOf(vm.custom), priority: record.policy.priority };
  }).sort((a, b) => b.priority - a.priority || compareIds(a.uuid, b.uuid));
}
