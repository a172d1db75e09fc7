// SPDX-License-Identifier: GPL-2.0-or-later
import { inNetworkPool } from "../model/storage/disk_ref.ts";
import { VirtxError } from "../model/error.ts";
import { networkAddress } from "../model/network_pool.ts";
import { volumePoolPath } from "../model/storage/volume.ts";
import type { Cluster } from "./cluster.ts";
import { ASIDE_MS, ifKnown, orTell, type TellUnknown } from "./optional.ts";
import { poolPath } from "./pool_path.ts";
import type { PoolItem } from "./storage.ts";

export { poolPath };

/**
 * Finds a pool by its path or its name: "fast" is /vms/ds/fast, or the pool of volumes /dev/virtxd.fast.
 * @throws VirtxError ambiguous_name: there are both
 */
export function namedPool(name: string, pools: readonly PoolItem[]): PoolItem | undefined {
  const remote = pools.map((pool) => pool.name).filter((path) =>
    inNetworkPool(path) && networkAddress(path).pool === name
  );
  const paths = [poolPath(name), volumePoolPath(name), ...remote];
  const [found, other] = pools.filter((pool) => paths.includes(pool.name));
  if (other === undefined || other.name === found?.name) return found;
  throw new VirtxError(
    "ambiguous_name",
    `Two pools are called ${name}; write ${found?.name} or ${other.name}`,
  );
}

/**
 * Finds a pool as {@link namedPool} does, a LUN by its world-wide name, or either as Cluster.resolve does.
 * @throws VirtxError not_found, conflict
 */
export async function findPool(cluster: Cluster, ref: string, pools: readonly PoolItem[]): Promise<PoolItem> {
  return namedPool(ref, pools) ??
    pools.find((pool) => !isOfFiles(pool) && pool.source === ref) ??
    await cluster.resolve(ref, pools, "pool");
}

/** Whether it is a pool of files, and not a LUN. */
export function isOfFiles({ kind }: PoolItem): boolean {
  return ["nfs", "shared", "local"].includes(kind);
}

/** Whether new disks can be made in it: files or volumes. */
export function isPool(pool: PoolItem): boolean {
  return isOfFiles(pool) || pool.kind === "lvm" || inNetworkPool(pool.name);
}

/** The pools, or none if the host does not tell them, as one with openSUSE/virtx. */
export async function poolsIfKnown(
  cluster: Cluster,
  tell?: TellUnknown,
  host?: string,
): Promise<readonly PoolItem[]> {
  const request = cluster.storage({ host }, { timeoutMs: ASIDE_MS });
  return (await ifKnown(orTell(request, "the pools", tell)))?.items.filter(isPool) ?? [];
}
