// SPDX-License-Identifier: GPL-2.0-or-later
/** What disks count towards a quota. A check takes the same sum, as a change would leave the disks. */

/** Virtual sizes in MiB, by path. */
export type DiskSizes = ReadonlyMap<string, number>;

/** The disks that count for a scope. */
export interface ScopeDisks {
  /** By the UUID of their VM. */
  readonly attached: ReadonlyMap<string, DiskSizes>;
  /** Those that its VMs have left. Some may be attached again. */
  readonly left: DiskSizes;
}

/** In MiB. A disk that several VMs have counts once. */
export function diskUse(
  { attached, left }: ScopeDisks,
): { readonly attached: number; readonly detached: number } {
  const inUse = new Map(attached.values().flatMap((sizes) => sizes.entries()));
  return {
    attached: totalMiB(inUse),
    detached: totalMiB(new Map(left.entries().filter(([path]) => !inUse.has(path)))),
  };
}

/**
 * The disks after a VM has got others. Those that it loses are detached, unless they are deleted.
 * @param deleted the paths of those that go to the trash, or are gone for good
 */
export function withVmDisks(
  { attached, left }: ScopeDisks,
  vm: string,
  disks: DiskSizes,
  deleted: readonly string[],
): ScopeDisks {
  const remaining = new Map([...left, ...attached.get(vm) ?? []]);
  for (const path of deleted) remaining.delete(path);
  return { attached: new Map(attached).set(vm, disks), left: remaining };
}

export function totalMiB(sizes: DiskSizes): number {
  return sizes.values().reduce((total, size) => total + size, 0);
}
