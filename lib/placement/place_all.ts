// SPDX-License-Identifier: GPL-2.0-or-later
import type { PlacementVm } from "./facts.ts";
import type { Placement } from "./placement.ts";
import { compareIds } from "./ranking.ts";

/** The new host of each VM, by UUID. A VM that fits nowhere is missing. */
export type Assignment = ReadonlyMap<string, string>;

/** How many times the search may judge a host. It counts steps, not time, so that all hosts agree. */
export const SEARCH_STEPS = 300_000;
/** The search is recursive, and could change little for more VMs than this. */
const SEARCHED_VMS_MAX = 500;

/**
 * Finds hosts for VMs that have none: they are new, or their host is closed. The moves are made in
 * `placement`.
 *
 * Each VM gets its best host, the largest VM first. If that leaves some without a host, a search of limited
 * length looks for a tighter packing that leaves less memory without one.
 */
export function placeAll(
  placement: Placement,
  vms: readonly PlacementVm[],
  steps = SEARCH_STEPS,
): Assignment {
  const ordered = vms.toSorted((a, b) => b.memoryMiB - a.memoryMiB || compareIds(a.uuid, b.uuid));
  const greedy = new Map<string, string>();
  let leftMiB = 0;
  for (const vm of ordered) {
    const host = placement.best(vm);
    if (host === undefined) leftMiB += vm.memoryMiB;
    else {
      greedy.set(vm.uuid, host);
      placement.move(vm, host);
    }
  }
  if (leftMiB === 0 || ordered.length > SEARCHED_VMS_MAX) return greedy;
  for (const vm of ordered) placement.move(vm, vm.host);
  const found = search(placement, ordered, leftMiB, steps) ?? greedy;
  for (const vm of ordered) placement.move(vm, found.get(vm.uuid) ?? vm.host);
  return found;
}

/**
 * A limited discrepancy search: each VM goes to the fullest host that fits, and each round allows one more
 * exception from that. So early choices are revised too, however soon the steps run out.
 * @returns an assignment that leaves less than `toBeatMiB` without a host, if one is found
 */
function search(
  placement: Placement,
  all: readonly PlacementVm[],
  toBeatMiB: number,
  steps: number,
): Assignment | undefined {
  const vms = all.filter((vm) => placement.best(vm) !== undefined);
  const hopelessMiB = memoryOf(all) - memoryOf(vms);
  const hosts = placement.hosts.length;
  const chosen = new Map<string, string>();
  let best: Assignment | undefined;
  let isCut = true;

  const visit = (next: number, leftMiB: number, exceptions: number): void => {
    if (leftMiB >= toBeatMiB) return;
    const vm = vms[next];
    if (vm === undefined) {
      [best, toBeatMiB] = [new Map(chosen), leftMiB];
      return;
    }
    steps -= hosts;
    const options = [...placement.fitting(vm).sort((a, b) => b.load - a.load), undefined];
    for (const [position, option] of options.entries()) {
      if (steps < 0) return;
      if (position > 0 && exceptions === 0) {
        isCut = true;
        return;
      }
      const left = exceptions - Math.sign(position);
      if (option === undefined) return visit(next + 1, leftMiB + vm.memoryMiB, left);
      chosen.set(vm.uuid, option.host);
      placement.move(vm, option.host);
      visit(next + 1, leftMiB, left);
      placement.move(vm, vm.host);
      chosen.delete(vm.uuid);
    }
  };
  for (let exceptions = 0; isCut && steps > 0; exceptions++) {
    isCut = false;
    visit(0, hopelessMiB, exceptions);
  }
  return best;
}

/** The memory of all these VMs, in MiB. */
export function memoryOf(vms: readonly PlacementVm[]): number {
  return vms.reduce((sum, { memoryMiB }) => sum + memoryMiB, 0);
}
