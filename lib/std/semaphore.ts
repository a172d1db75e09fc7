// SPDX-License-Identifier: GPL-2.0-or-later
import pLimit, { type LimitFunction } from "p-limit";

/** Runs at most a given number of tasks at a time, in order of arrival. A waiting task can be given up. */
export class Semaphore {
  readonly #limit: LimitFunction;

  constructor(places: number) {
    this.#limit = pLimit(places);
  }

  /** Runs the task as soon as a place is free. @throws the signal's reason if it aborts before that */
  async run<T>(task: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const abort = (): void => reject(signal?.reason);
    signal?.addEventListener("abort", abort, { once: true });
    this.#limit(() => {
      signal?.removeEventListener("abort", abort);
      signal?.throwIfAborted();
      return task();
    }).then(resolve, reject);
    return await promise;
  }
}
