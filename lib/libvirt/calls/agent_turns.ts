// SPDX-License-Identifier: GPL-2.0-or-later
import { KeyedMutex } from "../../std/mutex.ts";

/**
 * An agent answers one call at a time. Tasks, such as a freeze, go before all queries that have not reached
 * the agent yet: those may be queued behind the hung agents of other guests.
 */
export class AgentTurns {
  readonly #calls = new KeyedMutex();
  readonly #queries = new KeyedMutex();
  /** Sends a guest's foremost query to the back of the queue. */
  readonly #displacers = new Map<string, AbortController>();

  /** @param signal ends the wait for the turn */
  task<T>(vm: string, call: () => Promise<T>, signal: AbortSignal): Promise<T> {
    this.#displacers.get(vm)?.abort();
    return this.#calls.run(vm, call, { signal });
  }

  /** @param call rejects if its signal aborts before it has called `begin`, and is then repeated */
  query<T>(
    vm: string,
    call: (signal: AbortSignal, begin: () => void) => Promise<T>,
    signal: AbortSignal,
  ): Promise<T> {
    return this.#queries.run(vm, async () => {
      for (;;) {
        const displacer = new AbortController();
        const either = AbortSignal.any([signal, displacer.signal]);
        let hasBegun = false;
        this.#displacers.set(vm, displacer);
        try {
          return await this.#calls.run(vm, () => call(either, () => hasBegun = true), { signal: either });
        } catch (error) {
          if (hasBegun) throw error;
          signal.throwIfAborted();
          if (!displacer.signal.aborted) throw error;
        } finally {
          this.#displacers.delete(vm);
        }
      }
    }, { signal });
  }
}
