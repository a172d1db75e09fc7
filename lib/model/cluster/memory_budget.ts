// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the memory budget that each host computes for itself (accounting.md). Sizes are MiB. */
import type { HostListFields } from "../api.gen.ts";
import type { Hostresources } from "./host.ts";

export const OVERCOMMIT_MAX = 10;

/** The memory left for more guests. The prototype has no budget. */
export function headroomOf({ memory, hp, memorybudget }: Hostresources, hugepages: boolean = false): number {
  return hugepages ? hp.availablevms : memorybudget?.headroom ?? memory.availablevms;
}

/** The same for a host in a list, with the capacity that it is a part of. */
export function listedMemory(
  host: Pick<HostListFields, "memoryavailable" | "memorytotal" | "memoryheadroom" | "memorycapacity">,
): { readonly capacity: number; readonly headroom: number } {
  return {
    capacity: host.memorycapacity ?? host.memorytotal,
    headroom: host.memoryheadroom ?? host.memoryavailable,
  };
}

/** The memory in use, without the caches if the host reports them. */
export function memoryInUse({ memory, memorybudget }: Hostresources): number {
  return memorybudget ? Math.max(0, memory.total - memorybudget.available) : memory.used;
}
