// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { isPool, namedPool, poolPath } from "../../client/pools.ts";
import { VirtxError } from "../../model/error.ts";
import type { DefinitionFlags } from "../definition/flags.ts";
import type { PoolItem } from "../../client/storage.ts";

/** The value of `pool=` in a --disk flag. See flag_values.ts for commas. */
const POOL = /(?<=(?:^|(?<!,),)\s*pool\s*=)(?:[^,]|,,)*/;

/**
 * Replaces the names of pools in --disk flags by their paths. Without this check, a typing mistake would be a
 * new directory on another storage.
 * @param connect is only called if a flag names a pool
 * @throws VirtxError no_such_pool
 */
export async function withPoolPaths(
  flags: DefinitionFlags,
  connect: () => Promise<Pick<Cluster, "storage">>,
): Promise<DefinitionFlags> {
  if (!flags.disk?.some((text) => POOL.test(text))) return flags;
  const pathOf = await poolPaths(await connect(), "--disk pool");
  const replace = (text: string) => pathOf(text.replaceAll(",,", ",")).replaceAll(",", ",,");
  return { ...flags, disk: flags.disk.map((text) => text.replace(POOL, replace)) };
}

/** The path of a pool. @param what begins the message @throws VirtxError no_such_pool */
export async function pathOfPool(
  name: string,
  cluster: Pick<Cluster, "storage">,
  what: string,
): Promise<string> {
  return (await poolPaths(cluster, what))(name);
}

async function poolPaths(cluster: Pick<Cluster, "storage">, what: string): Promise<(name: string) => string> {
  return poolFinder((await cluster.storage()).items, what);
}

/** Finds the paths of pools in a list that was already read. See {@link pathOfPool}. */
export function poolFinder(listed: readonly PoolItem[], what: string): (name: string) => string {
  const pools = listed.filter(isPool);
  return (name) => {
    const pool = namedPool(name, pools);
    if (pool !== undefined) return pool.name;
    const known = pools.map(({ name }) => name).join(", ");
    throw new VirtxError(
      "no_such_pool",
      `${what}: there is no pool ${poolPath(name)}; available pools: ${known}`,
    );
  };
}
