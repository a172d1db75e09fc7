// SPDX-License-Identifier: GPL-2.0-or-later
import pLimit from "p-limit";

/**
 * Runs the task for each item, at most `limit` at a time, and returns the results in the order of the items.
 * No task is begun once the signal is aborted.
 * @throws the first failure; no further task is begun then, while those under way continue
 */
export async function mapConcurrently<T, R>(
  limit: number,
  items: Iterable<T>,
  task: (item: T) => Promise<R>,
  signal?: AbortSignal,
): Promise<R[]> {
  const limited = pLimit(limit);
  return await limited.map(items, async (item) => {
    try {
      signal?.throwIfAborted();
      return await task(item);
    } catch (error) {
      limited.clearQueue();
      throw error;
    }
  });
}

/** {@link mapConcurrently} for tasks without a result. */
export async function forEachConcurrently<T>(
  limit: number,
  items: Iterable<T>,
  task: (item: T) => Promise<void>,
): Promise<void> {
  await mapConcurrently(limit, items, task);
}

/**
 * Like Promise.all for steps that run side by side only to save time: it waits until all have ended, and
 * throws the failure that would have come first had they run in this order.
 */
export async function allInOrder<T extends readonly unknown[] | []>(
  steps: T,
): Promise<{ -readonly [At in keyof T]: Awaited<T[At]> }> {
  for (const result of await Promise.allSettled(steps)) if (result.status === "rejected") throw result.reason;
  return await Promise.all(steps);
}
