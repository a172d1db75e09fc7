// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Lets the calls of one synchronous stretch of code share a run, such as those of periodic jobs that are due
 * together. Unlike with a SingleFlight, the run begins after each of them, so its result is never older.
 */
export function sharedCall<T>(task: () => Promise<T>): () => Promise<T> {
  let next: Promise<T> | undefined;
  return () =>
    next ??= Promise.resolve().then(() => {
      next = undefined;
      return task();
    });
}
