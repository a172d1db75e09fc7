// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Slows down guessing. It counts by the client's address and the name, whether that exists or not. So it
 * reveals no names, and a stranger's failures never delay a user who is at another address.
 */
import type { Health } from "../../../diagnostics/health.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import type { Clock } from "../../../std/clock.ts";
import { delay } from "../../../std/delay.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { FREE_FAILURES } from "../model/wrong_codes.ts";

const BACKOFF_MAX_MS = 60_000;
/** Every failure takes this long, which hides at which check it has failed. */
const FAILURE_MS = 500;
const WAITING_PER_ADDRESS = 8;
const CLIENTS_MAX = 10_000;
/** So many failures within the window are a problem. */
const PROBLEM_FAILURES = 20;
const WINDOW_MS = 600_000;
const CAUSE = "logins";

/** Failures in a row, and the time of the last one. */
export interface Failures {
  readonly count: number;
  readonly at: number;
}

/** How long the next attempt has yet to wait. A clock that was set back does not prolong it. */
export function backoffLeftMs({ count, at }: Failures, now: number): number {
  if (count <= FREE_FAILURES || now < at) return 0;
  const backoffMs = Math.min(1_000 * 2 ** (count - FREE_FAILURES), BACKOFF_MAX_MS);
  return Math.max(0, at + backoffMs - now);
}

export class LoginThrottle {
  readonly #clock: Clock;
  readonly #health: Health;
  readonly #addresses = new KeyedMutex();
  readonly #waiting = new Map<string, number>();
  /** By address and name, the oldest first. */
  readonly #failures = new Map<string, Failures>();
  #recent: readonly { readonly at: number; readonly address: string }[] = [];

  constructor(clock: Clock, health: Health) {
    this.#clock = clock;
    this.#health = health;
  }

  /**
   * Runs an attempt, after the earlier ones of its address.
   * @param attempt returns undefined if it fails
   * @throws VirtxError too_many_requests
   */
  async run<T>(address: string, name: string, attempt: () => Promise<T | undefined>): Promise<T | undefined> {
    const waiting = this.#waiting.get(address) ?? 0;
    if (waiting >= WAITING_PER_ADDRESS) throw tooMany("logins at once", 1_000);
    this.#waiting.set(address, waiting + 1);
    try {
      return await this.#addresses.run(address, () => this.#attempt(address, name, attempt));
    } finally {
      const left = (this.#waiting.get(address) ?? 1) - 1;
      if (left > 0) this.#waiting.set(address, left);
      else this.#waiting.delete(address);
    }
  }

  /** Reports many recent failures as a problem, and clears that once they have stopped. */
  review(): void {
    const now = this.#clock();
    this.#recent = this.#recent.filter(({ at }) => now - at < WINDOW_MS).slice(-PROBLEM_FAILURES);
    if (this.#recent.length === 0) this.#health.clear(CAUSE);
    if (this.#recent.length < PROBLEM_FAILURES) return;
    const last = this.#recent.at(-1)?.address;
    const reason = `at least ${PROBLEM_FAILURES} logins have failed within ${WINDOW_MS / 60_000} minutes, ` +
      `the last one from ${last}`;
    this.#health.report(CAUSE, { code: "login_failures", reason });
  }

  async #attempt<T>(
    address: string,
    name: string,
    attempt: () => Promise<T | undefined>,
  ): Promise<T | undefined> {
    const key = `${address} ${name}`;
    const known = this.#failures.get(key);
    const earlier = known && this.#clock() - known.at < WINDOW_MS ? known : { count: 0, at: 0 };
    const leftMs = backoffLeftMs(earlier, this.#clock());
    if (leftMs > 0) throw tooMany("failed logins", leftMs);

    const started = performance.now();
    const result = await attempt();
    this.#failures.delete(key);
    if (result !== undefined) return result;

    const at = this.#clock();
    const [oldest = ""] = this.#failures.keys();
    if (this.#failures.size >= CLIENTS_MAX) this.#failures.delete(oldest);
    this.#failures.set(key, { count: earlier.count + 1, at });
    this.#recent = [...this.#recent, { at, address }];
    this.review();
    await delay(Math.max(0, FAILURE_MS - (performance.now() - started)));
    return undefined;
  }
}

function tooMany(what: string, waitMs: number): VirtxError {
  const retryAfterS = Math.ceil(waitMs / 1_000);
  return new VirtxError(
    "too_many_requests",
    msg`Too many ${safe(what)} from this address; try again in ${retryAfterS} s`,
    { retryAfterS },
  );
}
