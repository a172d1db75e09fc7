// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Divides items into groups of about equal cost: each, from the costliest down, goes where it costs least.
 * The same items in the same order always give the same groups.
 */
export function partition<T>(
  items: readonly T[],
  count: number,
  costOf: (group: readonly T[]) => number,
): readonly (readonly T[])[] {
  const groups = Array.from({ length: count }, (): T[] => []);
  for (const item of items.toSorted((a, b) => costOf([b]) - costOf([a]))) {
    const costs = groups.map((group) => costOf([...group, item]));
    groups[costs.indexOf(Math.min(...costs))]?.push(item);
  }
  return groups;
}
