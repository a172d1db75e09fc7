// SPDX-License-Identifier: GPL-2.0-or-later
import type { Pool, PoolList } from "../../../model/api.gen.ts";
import type { Known, LocalBackup } from "./facts.ts";

/** A host only lists the backups in its own pools. Says why the other hosts may have more. */
export function unlistedBackups(
  pools: Known<PoolList>,
  listed: { readonly items: readonly LocalBackup[]; readonly missing: readonly string[] },
  hostCount: number,
): string | undefined {
  if ("unknown" in pools) return `pools: ${pools.unknown}`;
  const seen = new Set(listed.items.map(({ pool }) => pool));
  const isCovered = ({ path, kind, hosts }: Pool): boolean => {
    const mounts = hosts.filter(({ health }) => health !== "not_mounted").length;
    if (kind === "local") return mounts === 0 || mounts === 1 && seen.has(path);
    return mounts >= hostCount - pools.value.missing.length || seen.has(path);
  };
  const places = [
    ...pools.value.items.filter((pool) => !isCovered(pool) && !listed.missing.includes(pool.path))
      .map(({ path }) => path),
    ...pools.value.missing.map(({ name }) => `the pools of ${name}`),
  ];
  return places.length > 0 ? `other hosts may have backups in ${places.join(", ")}` : undefined;
}
