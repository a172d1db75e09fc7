// SPDX-License-Identifier: GPL-2.0-or-later
import type * as api from "../model/api.gen.ts";

/** A pool as one host sees it. */
export interface PoolOnHost extends Omit<api.PoolOnHost, "client"> {
  readonly warnings: readonly api.PoolWarning[];
}

/** A pool or a LUN, as in StorageList. */
export interface PoolItem extends Omit<api.Pool, "path"> {
  /** Its path. */
  readonly name: string;
  readonly hosts: readonly PoolOnHost[];
}

/** All pools, followed by the LUNs. */
export interface PoolList extends Pick<api.PoolList, "paused" | "missing"> {
  readonly items: readonly PoolItem[];
}

export function poolList(
  { items, lvm = [], network = [], luns = [], paused, missing }: api.PoolList,
): PoolList {
  return { items: [...items, ...lvm, ...network, ...luns].map(poolItem), paused, missing };
}

export function poolItem({ path, ...pool }: api.Pool): PoolItem {
  const hosts = pool.hosts.map(({ client: _, ...host }) => ({ ...host, warnings: host.warnings ?? [] }));
  return { ...pool, name: path, hosts };
}
