// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Runs the task for each item, at most `limit` at a time, in the order of the items.
 * @throws the first failure; no further task is begun then, while those under way continue
 */
export async function forEachConcurrently<T>(
  limit: number,
  items: Iterable<T>,
  task: (item: T) => Promise<void>,
): Promise<void> {
  const rest = generate(items);
  const work = async () => {
    for (const item of rest) await task(item);
  };
  await Promise.all(Array.from({ length: limit }, work));
}

/** The same with results, in the order of the items. No task is begun once the signal is aborted. */
export async function mapConcurrently<T, R>(
  limit: number,
  items: readonly T[],
  task: (item: T) => Promise<R>,
  signal?: AbortSignal,
): Promise<R[]> {
  const results = new Array<R>(items.length);
  await forEachConcurrently(limit, items.entries(), async ([at, item]) => {
    signal?.throwIfAborted();
    results[at] = await task(item);
  });
  return results;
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

/**
 * When one loop over a generator breaks off, the generator ends for all loops. An array's iterator would go
 * on.
 */
function* generate<T>(items: Iterable<T>): Generator<T, void, void> {
  yield* items;
}
