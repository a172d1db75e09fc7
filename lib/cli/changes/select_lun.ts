// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { resolve } from "../../client/resolve.ts";
import type { PoolItem } from "../../client/storage.ts";
import { devicePattern } from "../../model/storage/device_pattern.ts";
import { lunId } from "../../model/storage/pool.ts";

/**
 * Finds a LUN by its world-wide name, its path or its UUID. The beginning of a path or name is not enough: a
 * mistake may destroy data.
 * @throws VirtxError no_such_pool; ambiguous_name: the path leads to other LUNs on other hosts
 */
export async function selectLun(cluster: Cluster, ref: string): Promise<PoolItem> {
  const { items } = await cluster.storage();
  const luns = items.filter(({ kind }) => kind === "lun");
  const named = [...luns, ...items.filter(({ kind }) => kind === "lvm")]
    .find(({ source }) => source === ref || source === devicePattern(ref));
  // The LUN of a pool is not listed by itself. The server tells what may be done with it.
  if (named !== undefined) return named.kind === "lvm" ? { ...named, uuid: lunId(named.source) } : named;
  const byPath = luns.map((lun) =>
    lun.hosts.some(({ source }) => source === ref) ? { ...lun, name: ref } : lun
  );
  return await resolve(ref, byPath, "LUN", { about: ({ source }) => source });
}
