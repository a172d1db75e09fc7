// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../diagnostics/health.ts";
import { msg, safe } from "../model/message.ts";
import type { Host } from "../model/cluster/host.ts";
import { isOversized, type VmDemand } from "./figures.ts";
import { headroomOf } from "../model/cluster/memory_budget.ts";
import { ceilSize, floorSize } from "../model/sizes.ts";

/** How many VMs a problem names. */
const NAMED_MAX = 5;

type NamedDemand = VmDemand & { readonly name: string };

/**
 * Reports the VMs that are too large for this host, and memory that is overcommitted. Both are allowed, so
 * they are advice and change no exit code.
 */
export function reportMemoryProblems<Vm extends NamedDemand>(
  health: Health,
  { def, resources }: Host,
  vms: readonly Vm[],
  isDormant: (vm: Vm) => boolean = () => false,
): void {
  for (const [kind, what] of [["memory", "memory"], ["hp", "hugepages"]] as const) {
    const { total } = resources[kind];
    const headroom = headroomOf(resources, kind === "hp");
    const users = vms.filter(({ hugepages, memoryMiB }) => memoryMiB > 0 && hugepages === (kind === "hp"));
    const oversized = users.filter((vm) => isOversized(vm, total));
    const counted = users.filter((vm) => !isOversized(vm, total) && !isDormant(vm));
    if (oversized.length > 0) {
      const reason = msg`host ${def.name} has ${floorSize(total)} of ${safe(what)} in all, and can never start
        ${listed(oversized)}`;
      const causes = oversized.map((vm) => ({
        key: vm.name,
        reason: msg`host ${def.name} can never start ${listed([vm])}`,
      }));
      health.report(`VMs larger than the ${what}`, { code: "vm_too_large", reason, causes });
    } else health.clear(`VMs larger than the ${what}`);
    if (headroom < 0 && counted.length > 0) {
      const reason = msg`host ${def.name} lacks ${ceilSize(-headroom)} of ${
        safe(what)
      } for its VMs, so it takes none
          by migration or failover; it has ${listed(counted)}`;
      health.report(`overcommitted ${what}`, { code: "host_overcommitted", reason });
    } else health.clear(`overcommitted ${what}`);
  }
}

function listed(vms: readonly NamedDemand[]): string {
  const named = vms.toSorted((a, b) => b.memoryMiB - a.memoryMiB).slice(0, NAMED_MAX).map((
    { name, memoryMiB },
  ) => `VM "${name}" (${ceilSize(memoryMiB)})`);
  return named.join(", ") + (vms.length > NAMED_MAX ? ` and ${vms.length - NAMED_MAX} more` : "");
}
