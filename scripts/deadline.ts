// SPDX-License-Identifier: GPL-2.0-or-later
import { once } from "../lib/std/once.ts";
import { ownCgroup, stalledMs } from "./cpu_pressure.ts";

/** However busy the machine is, a wait ends after this multiple of its limit. */
const STRETCH_MAX = 4;

/** What a deadline is measured by. Both are milliseconds since any fixed moment. */
export interface Clocks {
  now(): number;
  /** The time in which none of the test's processes could work, because others had the CPUs. */
  stalled(): number;
}

/** The test runner gives each part a cgroup, which its labs inherit. */
const systemClocks = once((): Clocks => {
  const cgroup = ownCgroup();
  return { now: () => performance.now(), stalled: () => stalledMs(cgroup) };
});

/**
 * A time limit that counts only the time in which the test could make progress. A busy machine therefore
 * extends it for work that is slow, but not for a lab that is idle or stuck.
 */
export class Deadline {
  readonly #limitMs: number;
  readonly #clocks: Clocks;
  readonly #began: number;
  readonly #stalledBefore: number;

  constructor(limitMs: number, clocks: Clocks = systemClocks()) {
    this.#limitMs = limitMs;
    this.#clocks = clocks;
    this.#began = clocks.now();
    this.#stalledBefore = clocks.stalled();
  }

  /** The least time until it expires. Zero or less once it has. */
  get remainingMs(): number {
    const elapsedMs = this.#clocks.now() - this.#began;
    const stalledMs = this.#clocks.stalled() - this.#stalledBefore;
    return Math.min(this.#limitMs + stalledMs, STRETCH_MAX * this.#limitMs) - elapsedMs;
  }
}
