// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolItem } from "./storage.ts";
import { SHARED_ROOT } from "../model/paths.ts";

/** Whether each host has its own files and free space in a pool. /vms is shared, whatever its type. */
export function isPerHost({ kind, name }: Pick<PoolItem, "kind" | "name">): boolean {
  return kind === "local" && name !== SHARED_ROOT;
}

/** The hosts that can read a pool. */
function readersOf({ hosts }: Pick<PoolItem, "hosts">): readonly string[] {
  return hosts.filter(({ health }) => health === "ok" || health === "read_only").map(({ host }) => host);
}

/**
 * The hosts to ask for all that a pool has: each one with a local pool, and otherwise one. Undefined stands
 * for the host that gets the request.
 */
export function hostsToAsk(pool: Pick<PoolItem, "kind" | "name" | "hosts">): readonly (string | undefined)[] {
  const readers = readersOf(pool);
  if (isPerHost(pool) && readers.length > 0) return readers;
  return [readers.length === pool.hosts.length ? undefined : readers[0]];
}
