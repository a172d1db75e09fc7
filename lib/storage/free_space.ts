// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../std/clock.ts";
import { settlesWithin } from "../std/timeout.ts";

/** How long a figure is valid, and how long a caller waits for a new one. */
const FRESH_MS = 5_000;
const PATIENCE_MS = 500;

/**
 * The free space on the storage. Only one query runs at a time, and callers wait briefly only, since storage
 * that hangs never answers. An outdated figure is not returned.
 */
export class StorageRoom {
  readonly #ask: () => Promise<number | undefined>;
  readonly #clock: Clock;
  #asking: Promise<void> | undefined;
  #known: { readonly mib: number | undefined; readonly at: number } | undefined;

  /** @param ask returns the free MiB, or undefined if that is unknown */
  constructor(ask: () => Promise<number | undefined>, clock: Clock) {
    this.#ask = ask;
    this.#clock = clock;
  }

  /** The free MiB, or undefined if that is unknown. */
  async mib(): Promise<number | undefined> {
    if (!this.#isFresh) {
      this.#asking ??= this.#learn();
      await settlesWithin(PATIENCE_MS, this.#asking);
    }
    return this.#isFresh ? this.#known?.mib : undefined;
  }

  get #isFresh(): boolean {
    return this.#known !== undefined && this.#clock() - this.#known.at < FRESH_MS;
  }

  async #learn(): Promise<void> {
    try {
      this.#known = { mib: await this.#ask(), at: this.#clock() };
    } catch {
      // an operation that needs the storage itself reports the reason
      this.#known = { mib: undefined, at: this.#clock() };
    } finally {
      this.#asking = undefined;
    }
  }
}
