// SPDX-License-Identifier: GPL-2.0-or-later
import type { TrashedVm } from "../model/api.gen.ts";

/** The part of the trash that takes space in one pool. */
export interface PoolTrash {
  readonly entries: readonly TrashedVm[];
  /** What emptying them frees in that pool. */
  readonly sizeMiB: number;
  /** The other pools that lose files too, since an entry is only deleted whole. */
  readonly otherPools: readonly string[];
}

export function trashInPool(all: readonly TrashedVm[], pool: string): PoolTrash {
  const entries = all.filter(({ pools = [], busy }) => !busy && pools.some((part) => part.pool === pool));
  const parts = entries.flatMap(({ pools = [] }) => pools);
  return {
    entries,
    sizeMiB: parts.filter((part) => part.pool === pool).reduce((sum, { size }) => sum + size, 0),
    otherPools: [...new Set(parts.map((part) => part.pool))].filter((other) => other !== pool),
  };
}
