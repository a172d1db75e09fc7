// SPDX-License-Identifier: GPL-2.0-or-later
/** Tracks promises that are under way, so that their owner can wait for them before it ends. */
export class Pending {
  readonly #promises = new Set<Promise<unknown>>();

  /** How many have not settled yet. */
  get size(): number {
    return this.#promises.size;
  }

  /** Tracks the promise until it settles, and returns it. Its failure is left to those who await it. */
  add<T>(promise: Promise<T>): Promise<T> {
    this.#promises.add(promise);
    const forget = () => this.#promises.delete(promise);
    promise.then(forget, forget);
    return promise;
  }

  /**
   * Resolves when the promises that are under way now have settled. It does not wait for those that are added
   * later.
   */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#promises);
  }
}
