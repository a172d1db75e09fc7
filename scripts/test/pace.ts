// SPDX-License-Identifier: GPL-2.0-or-later
import type { Part } from "./parts.ts";
import { expectedSeconds } from "./schedule.ts";

/** Until this fraction of the work has ended, too much of it is in the parts that still run. */
const FRACTION_MIN = 1 / 3;
/** A run that is late by less than this factor, or by less than a minute, is on time. */
const LATE_FACTOR = 1.25;
const LATE_SECONDS = 60;

/** Corrects the expected time of a run on a machine that is slower or busier than the recorded one. */
export class Pace {
  readonly #cores: number;
  readonly #expected: number;
  #announced: number;

  constructor(parts: readonly Part[], cores: number) {
    this.#cores = cores;
    this.#expected = expectedSeconds(parts, cores);
    this.#announced = this.#expected;
  }

  /** The seconds that the whole run will take, if that is clearly more than was last announced. */
  revise(ended: readonly Part[], elapsedSeconds: number): number | undefined {
    const fraction = expectedSeconds(ended, this.#cores) / this.#expected;
    if (fraction < FRACTION_MIN) return undefined;
    const projected = elapsedSeconds / fraction;
    const isLate = projected > Math.max(this.#announced * LATE_FACTOR, this.#announced + LATE_SECONDS);
    if (!isLate || projected - elapsedSeconds < LATE_SECONDS) return undefined;
    this.#announced = projected;
    return projected;
  }
}
