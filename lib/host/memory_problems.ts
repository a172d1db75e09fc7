// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../diagnostics/health.ts";
import { mention, msg, safe } from "../model/message.ts";
import type { Host } from "../model/cluster/host.ts";
import { isOversized, type VmDemand } from "./figures.ts";
import { headroomOf } from "../model/cluster/memory_budget.ts";
import { ceilSize, floorSize } from "../model/sizes.ts";

/** How many VMs a problem names. */
const NAMED_MAX = 5;

export type NamedDemand = VmDemand & { readonly name: string; readonly uuid?: string };

/**
 * Reports the VMs that are too large for this host, and memory that is overcommitted. A lack of hugepages
 * only keeps a VM from starting, while a lack of memory kills guests.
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
      const { vm } = largestOf(oversized);
      const limit = floorSize(total);
      const remedy = msg`Give VM "${vm}" less than ${limit} with [virtx vm update ${vm} --memory SIZE]`;
      health.report(`VMs larger than the ${what}`, { code: "vm_too_large", reason, causes, remedy });
    } else health.clear(`VMs larger than the ${what}`);
    if (headroom < 0 && counted.length > 0) {
      const reason = msg`host ${def.name} lacks ${ceilSize(-headroom)} of ${
        safe(what)
      } for its VMs, so it takes none
          by migration or failover; it has ${listed(counted)}`;
      const { vm, memoryMiB } = largestOf(counted);
      const allow = kind === "hp" ? "" : msg`, or allow it with [virtx host set --memory-overcommit RATIO]`;
      const remedy = msg`Free ${ceilSize(-headroom)}: the largest is VM "${vm}" with ${
        ceilSize(memoryMiB)
      }, so
        stop it or run [virtx vm update ${vm} --memory SIZE]${allow}`;
      const advice = kind === "hp" && { severity: "info" as const };
      health.report(`overcommitted ${what}`, { code: "host_overcommitted", reason, remedy, ...advice });
    } else health.clear(`overcommitted ${what}`);
  }
}

function largestOf(vms: readonly NamedDemand[]): { vm: ReturnType<typeof mention.vm>; memoryMiB: number } {
  const { name, uuid, memoryMiB } = vms.reduce((a, b) => b.memoryMiB > a.memoryMiB ? b : a);
  return { vm: mention.vm(name, uuid), memoryMiB };
}

function listed(vms: readonly NamedDemand[]): string {
  const named = vms.toSorted((a, b) => b.memoryMiB - a.memoryMiB).slice(0, NAMED_MAX).map((
    { name, memoryMiB },
  ) => `VM "${name}" (${ceilSize(memoryMiB)})`);
  return named.join(", ") + (vms.length > NAMED_MAX ? ` and ${vms.length - NAMED_MAX} more` : "");
}
