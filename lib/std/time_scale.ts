// SPDX-License-Identifier: GPL-2.0-or-later
import { BEAT_MS } from "./regularly.ts";
import { systemTimers, type Timers } from "./timers.ts";

/**
 * Shortens polling and retry periods, so that tests wait less. Timeouts that protect data, such as those of
 * leases, fences and hung storage, must not use it: their tests would prove nothing.
 */
export class TimeScale {
  /** A clock that runs faster by the factor, for parts that measure their own periods. */
  readonly timers: Timers;
  readonly #factor: number;

  /** @param factor 1 is real time, and 0.2 is five times as fast */
  constructor(factor: number) {
    if (!(factor > 0 && factor <= 1)) throw new RangeError("A time scale must be above 0 and at most 1");
    this.#factor = factor;
    this.timers = factor === 1 ? systemTimers : {
      now: () => systemTimers.now() / factor,
      after: (ms, task) => systemTimers.after(ms * factor, task),
    };
  }

  /** Scales a period of whole seconds. The result is whole seconds too, so that jobs keep sharing a timer. */
  period(ms: number): number {
    return Math.max(1, Math.round(ms * this.#factor / BEAT_MS)) * BEAT_MS;
  }
}
