// SPDX-License-Identifier: GPL-2.0-or-later
import { KeyedMutex } from "../../../std/mutex.ts";

/** Lets the readers of a volume share its lease and mapping, of which a host can only have one. */
export class SharedHolds {
  readonly #turns = new KeyedMutex();
  readonly #held = new Map<string, { readonly resource: AsyncDisposable; users: number }>();

  /** The first user acquires the resource, and the last one disposes of it. */
  async hold(key: string, acquire: () => Promise<AsyncDisposable>): Promise<AsyncDisposable> {
    return await this.#turns.run(key, async () => {
      const held = this.#held.get(key) ?? { resource: await acquire(), users: 0 };
      this.#held.set(key, held);
      held.users++;
      const release = async (): Promise<void> => {
        if (--held.users > 0) return;
        this.#held.delete(key);
        await held.resource[Symbol.asyncDispose]();
      };
      return { [Symbol.asyncDispose]: () => this.#turns.run(key, release) };
    });
  }
}
