// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { isPool, namedPool, poolPath } from "../../client/pools.ts";
import { VirtxError } from "../../model/error.ts";
import type { DefinitionFlags } from "../definition/flags.ts";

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
  const pools = (await (await connect()).storage()).items.filter(isPool);
  const pathOf = (text: string) => {
    const name = text.replaceAll(",,", ",");
    const pool = namedPool(name, pools);
    if (pool !== undefined) return pool.name.replaceAll(",", ",,");
    const known = pools.map(({ name }) => name).join(", ");
    throw new VirtxError(
      "no_such_pool",
      `--disk pool: there is no pool ${poolPath(name)}; these exist: ${known}`,
    );
  };
  return { ...flags, disk: flags.disk.map((text) => text.replace(POOL, pathOf)) };
}
