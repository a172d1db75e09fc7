// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../std/clock.ts";
import { delay } from "../std/delay.ts";
import { Mutex } from "../std/mutex.ts";

/** A sender may catch up on so much time in which it has sent nothing. */
const BURST_MS = 1_000;

/** A token bucket that can go into debt. */
export class Throttle {
  readonly #clock: Clock;
  readonly #turns = new Mutex();
  #paidAt: number;

  constructor(clock: Clock = () => performance.now()) {
    this.#clock = clock;
    this.#paidAt = clock();
  }

  /** How long nothing more may be sent. */
  get debtMs(): number {
    return Math.max(0, this.#paidAt - this.#clock());
  }

  /** @param bitrate bit/s */
  charge(bytes: number, bitrate: number): void {
    this.#paidAt = Math.max(this.#paidAt, this.#clock() - BURST_MS) + 8_000 * bytes / bitrate;
  }

  /** Takes over the debt that several senders have run up together. */
  owe(debtMs: number): void {
    if (debtMs > this.debtMs) this.#paidAt = this.#clock() + debtMs;
  }

  /** Waits until the debt is paid, in order of arrival, and charges for the bytes. */
  async admit(bytes: number, bitrate: number, signal: AbortSignal): Promise<void> {
    using _turn = await this.#turns.lock({ signal });
    while (this.debtMs > 0) await delay(Math.ceil(this.debtMs), signal);
    this.charge(bytes, bitrate);
  }
}
