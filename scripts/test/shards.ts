// SPDX-License-Identifier: GPL-2.0-or-later
import type { Durations } from "./durations.ts";
import { partition } from "./partition.ts";
import { type Part, stepsFor } from "./parts.ts";
import { expectedSeconds } from "./schedule.ts";

/** Shards are balanced for this many cores on every machine, so that all machines agree on them. */
export const SHARD_CORES = 2;
export const SHARD_LIMIT_SECONDS = 90 * 60;

/** The expected time of a shard, including its build. */
export function shardSeconds(shard: readonly Part[], durations: Durations): number {
  return expectedSeconds([...stepsFor(shard, durations), ...shard], SHARD_CORES);
}

/** Divides the parts into shards that take about equally long. Each part is in exactly one. */
export function shardsOf(
  parts: readonly Part[],
  count: number,
  durations: Durations,
): readonly (readonly Part[])[] {
  return partition(parts, count, (shard) => shardSeconds(shard, durations));
}

/** The fewest shards that each stay within the limit. Undefined if a single part exceeds it. */
export function shardsNeeded(parts: readonly Part[], durations: Durations): number | undefined {
  const fits = (shard: readonly Part[]) => shardSeconds(shard, durations) <= SHARD_LIMIT_SECONDS;
  if (!parts.every((part) => fits([part]))) return undefined;
  let count = 1;
  while (!shardsOf(parts, count, durations).every(fits)) count++;
  return count;
}
