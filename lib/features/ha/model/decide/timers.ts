// SPDX-License-Identifier: GPL-2.0-or-later

const BACK_OFF_FIRST_MS = 4_000, BACK_OFF_MAX_MS = 300_000;

/** The wait after so many earlier failures: 4 s, 8 s, 16 s, and so on up to 5 minutes. */
export function backOffMs(failures: number): number {
  return Math.min(BACK_OFF_MAX_MS, BACK_OFF_FIRST_MS * 2 ** failures);
}

/**
 * Measures for how long conditions have held, during one step. A condition holds as long as each step asks
 * for its key. So no rule has to reset a timer.
 */
export class Timers {
  /** Since when each condition holds that this step has asked for. */
  readonly kept = new Map<string, number>();
  /** The earliest time that this step has waited for. */
  wakeAt = Infinity;
  readonly #before: ReadonlyMap<string, number>;
  readonly #now: number;

  constructor(before: ReadonlyMap<string, number>, now: number) {
    this.#before = before;
    this.#now = now;
  }

  /** Says that the condition holds, and returns since when. */
  since(key: string): number {
    const since = this.#before.get(key) ?? this.#now;
    this.kept.set(key, since);
    return since;
  }

  /** Whether the condition held in the last step. */
  held(key: string): boolean {
    return this.#before.has(key);
  }

  /** Whether that time is still to come. */
  isBefore(at: number): boolean {
    if (at <= this.#now) return false;
    this.wakeAt = Math.min(this.wakeAt, at);
    return true;
  }
}
