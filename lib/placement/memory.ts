// SPDX-License-Identifier: GPL-2.0-or-later
/** Whether a VM fits into a host's memory. Starts, migrations, drains, plans and failover all ask here. */
import type { Hostresources } from "../model/cluster/host.ts";
import { msg, withFields } from "../model/message.ts";
import { headroomOf } from "../model/cluster/memory_budget.ts";
import type { MigrationObstacle } from "../model/vm.ts";
import { ceilSize, floorSize } from "../model/sizes.ts";
import type { Demand } from "./facts.ts";
import { coded } from "../model/message_codes.ts";

type MemoryDemand = Pick<Demand, "memoryMiB" | "hugepages" | "isDormant" | "ignoresMemory">;

/** Whether a VM that is off can do without memory. Hosts without a budget count every VM. */
export function canBeDormant({ hugepages }: MemoryDemand, { memorybudget }: Hostresources): boolean {
  return !hugepages && memorybudget !== undefined;
}

/** Whether a host can never start the VM, so reserves nothing for it. Totals may be unknown or old. */
export function isTooLarge({ memoryMiB, hugepages }: MemoryDemand, { memory, hp }: Hostresources): boolean {
  const { total, availablevms } = hugepages ? hp : memory;
  return memory.total > 0 && memoryMiB > Math.max(total, availablevms);
}

export function hasMemoryFor(vm: MemoryDemand, resources: Hostresources, headroomMiB: number): boolean {
  if (!canBeDormant(vm, resources)) return vm.memoryMiB <= headroomMiB;
  return (vm.memoryMiB <= headroomMiB || vm.isDormant === true) && !isTooLarge(vm, resources);
}

/** Whether an administrator has accepted a shortage. No guest starts without its hugepages. */
export function isOverridden({ ignoresMemory, hugepages }: MemoryDemand): boolean {
  return ignoresMemory === true && !hugepages;
}

/** Why a VM does not fit, if so. The obstacle is soft if it is overridden. */
export function memoryObstacle(
  vm: MemoryDemand,
  resources: Hostresources,
  headroomMiB: number = headroomOf(resources, vm.hugepages),
): MigrationObstacle | undefined {
  if (hasMemoryFor(vm, resources, headroomMiB)) return undefined;
  const needed = msg`not enough memory: ${ceilSize(vm.memoryMiB)} needed`;
  const message = canBeDormant(vm, resources) && isTooLarge(vm, resources)
    ? msg`${needed}, and it has ${floorSize(resources.memory.total)} in all`
    : headroomMiB < 0
    ? msg`its memory is overcommitted by ${ceilSize(-headroomMiB)}`
    : msg`${needed}, ${floorSize(headroomMiB)} available`;
  return {
    code: vm.hugepages ? "hugepages" : "memory",
    ...withFields("message", coded("memory_shortage", message)),
    ...isOverridden(vm) && { soft: true },
  };
}

/** Overcommit expects guests to leave memory unused. What a migrating guest does use must be there. */
export function residentObstacle(
  guest: MemoryDemand & { readonly residentMiB?: number | undefined },
  { memorybudget }: Hostresources,
): MigrationObstacle | undefined {
  if (memorybudget === undefined || guest.hugepages) return undefined;
  const usedMiB = Math.min(guest.residentMiB ?? 0, guest.memoryMiB);
  const availableMiB = Math.max(0, memorybudget.available - memorybudget.reserve);
  if (usedMiB <= availableMiB) return undefined;
  const message = msg`not enough memory: the guest uses ${ceilSize(usedMiB)}, ${
    floorSize(availableMiB)
  } available`;
  return {
    code: "memory",
    ...withFields("message", coded("memory_shortage", message)),
    ...isOverridden(guest) && { soft: true },
  };
}
