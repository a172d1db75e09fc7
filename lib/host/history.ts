// SPDX-License-Identifier: GPL-2.0-or-later
import { GUEST_LOAD_LENGTH, guestColumnsOf, type GuestLoad } from "../model/guest_usage.ts";
import { byFigure, HISTORY_MS, type Samples, type Usage, USAGE_FIGURES } from "../model/usage.ts";

/** Samples that follow each other faster are averaged. */
const STEP_MS = 15_000;
const POINTS = HISTORY_MS / STEP_MS;
/** The numbers of a point: its time in seconds, and its figures. */
const WIDTH = 1 + USAGE_FIGURES.length;
/** A pause of this many intervals is a gap. */
const GAP = 2.5;

/**
 * The usage of the last hour, in 6.7 kB. Its times are those of the monotonic clock, so setting the host's
 * clock does not disorder it.
 */
export class History {
  readonly #ring = new Uint32Array(POINTS * WIDTH);
  /** Another 5.8 kB, once a guest has such figures. */
  #guestRing: Float32Array | undefined;
  /** How many points there have ever been. */
  #count = 0;
  /** When the latest point began, and the number and the sums of its samples. */
  #open = { atMs: -Infinity, samples: 0, sums: [] as number[] };

  /** Whether all samples are older than an hour. */
  isOver(nowMs: number): boolean {
    return nowMs - this.#open.atMs > HISTORY_MS;
  }

  add(atMs: number, usage: Usage, load?: GuestLoad): void {
    if (atMs - this.#open.atMs >= STEP_MS) {
      this.#open = { atMs, samples: 0, sums: USAGE_FIGURES.map(() => 0) };
      this.#ring[offsetOf(this.#count++)] = atMs / 1000;
    }
    const [samples, { sums }] = [++this.#open.samples, this.#open];
    USAGE_FIGURES.forEach((figure, at) => {
      const sum = sums[at] = (sums[at] ?? 0) + usage[figure];
      this.#ring[offsetOf(this.#count - 1) + 1 + at] = Math.round(sum / samples);
    });
    if (load) this.#guestRing ??= new Float32Array(POINTS * GUEST_LOAD_LENGTH);
    const averages = this.#loadAt(offsetOf(this.#count - 1));
    averages?.forEach((old, at) => averages[at] = (old * (samples - 1) + (load?.[at] ?? 0)) / samples);
  }

  /** The CPU use of the latest points, the oldest first. */
  latestCpu(points: number): number[] {
    return this.#offsets(points).map((offset) => this.#number(offset + 1));
  }

  /**
   * @param o.nowMs the present on the monotonic clock
   * @param o.ts the same in UTC milliseconds
   * @param o.intervalMs the usual time between two samples
   */
  samples(o: { readonly nowMs: number; readonly ts: number; readonly intervalMs: number }): Samples {
    const stepMs = Math.max(STEP_MS, o.intervalMs);
    const points: { readonly atMs: number; readonly offset?: number }[] = [];
    for (const offset of this.#offsets(POINTS)) {
      const [atMs, before = Infinity] = [this.#number(offset) * 1000, points.at(-1)?.atMs];
      if (o.nowMs - atMs > HISTORY_MS) continue;
      if (atMs - before > GAP * stepMs) points.push({ atMs: before + stepMs });
      points.push({ atMs, offset });
    }
    const origin = Math.round((o.ts - o.nowMs) / 1000) * 1000;
    return {
      ts: points.map(({ atMs }) => origin + atMs),
      ...byFigure((_, at) =>
        points.map(({ offset }) => offset === undefined ? null : this.#number(offset + 1 + at))
      ),
      ...this.#guestRing &&
        guestColumnsOf(points.map(({ offset }) => offset === undefined ? undefined : this.#loadAt(offset))),
    };
  }

  #loadAt(offset: number): Float32Array | undefined {
    const start = offset / WIDTH * GUEST_LOAD_LENGTH;
    return this.#guestRing?.subarray(start, start + GUEST_LOAD_LENGTH);
  }

  #offsets(most: number): number[] {
    const length = Math.min(most, POINTS, this.#count);
    return Array.from({ length }, (_, n) => offsetOf(this.#count - length + n));
  }

  #number(at: number): number {
    return this.#ring[at] ?? 0;
  }
}

function offsetOf(point: number): number {
  return point % POINTS * WIDTH;
}
