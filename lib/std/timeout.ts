// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Waits for a promise, but no longer than `ms` milliseconds. Returns whether it has settled by then. A
 * rejection counts as settled: await the promise itself to learn of it. The work behind the promise continues
 * in any case.
 */
export async function settlesWithin(ms: number, promise: PromiseLike<unknown>): Promise<boolean> {
  const { promise: expired, resolve } = Promise.withResolvers<false>();
  const timer = setTimeout(resolve, ms, false);
  try {
    return await Promise.race([promise.then(() => true, () => true), expired]);
  } finally {
    clearTimeout(timer);
  }
}
