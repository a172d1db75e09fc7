// SPDX-License-Identifier: GPL-2.0-or-later
import type { TrashedVm } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";

/** The part of the trash that takes space in one pool. */
export interface PoolTrash {
  readonly entries: readonly TrashedVm[];
  /** What emptying them frees in that pool. */
  readonly sizeMiB: number;
  /** The other pools that lose files too, since an entry is only deleted whole. */
  readonly otherPools: readonly string[];
}

/** @throws VirtxError unimplemented: the host that has listed them does not say where they are */
export function trashInPool(all: readonly TrashedVm[], pool: string): PoolTrash {
  if (all.some(({ pools }) => pools === undefined)) {
    throw new VirtxError("unimplemented", "The host is too old to empty the trash of one pool; upgrade it");
  }
  const entries = all.filter(({ pools = [], busy }) => !busy && pools.some((part) => part.pool === pool));
  const parts = entries.flatMap(({ pools = [] }) => pools);
  return {
    entries,
    sizeMiB: parts.filter((part) => part.pool === pool).reduce((sum, { size }) => sum + size, 0),
    otherPools: [...new Set(parts.map((part) => part.pool))].filter((other) => other !== pool),
  };
}
