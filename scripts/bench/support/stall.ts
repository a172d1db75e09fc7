// SPDX-License-Identifier: GPL-2.0-or-later
/** By how much a timer of 1 ms was late on the main thread at most, in ms. */
export interface Stall {
  readonly wallMs: number;
  /**
   * The same without the time in which other processes had the CPUs, so only what this process has caused.
   */
  readonly ownMs: number;
}

/** Measures for how long the main thread is blocked. */
export class StallWatch implements Disposable {
  readonly #timer: ReturnType<typeof setInterval>;
  #last = performance.now();
  #lastWaited = waitedMs();
  #wallMs = 0;
  #ownMs = 0;

  constructor() {
    this.#timer = setInterval(() => this.#tick(), 1);
  }

  /** The longest stall since the last call. */
  takeLongest(): Stall {
    this.#tick();
    const longest = { wallMs: this.#wallMs, ownMs: this.#ownMs };
    this.#wallMs = this.#ownMs = 0;
    return longest;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #tick(): void {
    const now = performance.now();
    const waited = waitedMs();
    const stallMs = now - this.#last - 1;
    this.#wallMs = Math.max(this.#wallMs, stallMs);
    this.#ownMs = Math.max(this.#ownMs, stallMs - (waited - this.#lastWaited));
    this.#last = now;
    this.#lastWaited = waited;
  }
}

/** How long a thread has waited for a CPU so far: the second figure of proc_pid_schedstat(5), in ns. */
export function waitedMs(thread: string = "/proc/thread-self"): number {
  return Number(Deno.readTextFileSync(`${thread}/schedstat`).split(" ")[1]) / 1e6;
}

/**
 * The value that this share of the values does not exceed: 0.5 for the median, 0.99 for all except one in a
 * hundred.
 */
export function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0;
}
