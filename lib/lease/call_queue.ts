// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { awaitedLater } from "../std/background.ts";
import { Mutex } from "../std/mutex.ts";
import { settlesWithin } from "../std/timeout.ts";

/**
 * Makes one blocking call at a time. A call that hangs keeps its thread, and libvirt and the files need the
 * same threads. So a queue never takes more than one, and its callers give up without it.
 */
export class CallQueue {
  readonly #mutex = new Mutex();
  readonly #silence: string;

  /** @param silence the message of the error if a call takes too long */
  constructor(silence: string) {
    this.#silence = silence;
  }

  /**
   * Runs a call in its turn. If the time is over before that, the call is never made.
   * @param late gets the result of a call that ends after its caller has given up
   * @throws VirtxError unavailable: it has taken longer than `limitMs`
   */
  async run<T>(limitMs: number, call: () => Promise<T>, late?: (result: T) => Promise<void>): Promise<T> {
    const givenUp = new AbortController();
    const result = awaitedLater(this.#mutex.run(call, { signal: givenUp.signal }));
    if (await settlesWithin(limitMs, result)) return await result;
    givenUp.abort();
    awaitedLater(result.then(late));
    throw new VirtxError("unavailable", this.#silence, { retryAfterS: 10 });
  }

  /** Runs a call that must not be left out, however long it has to wait. */
  async always<T>(call: () => Promise<T>): Promise<T> {
    return await this.#mutex.run(call);
  }
}
