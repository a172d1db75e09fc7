// SPDX-License-Identifier: GPL-2.0-or-later
/** Time as the cluster needs it: the machine's or a simulation's. */
export interface Timers {
  /** Milliseconds on a monotonic clock. */
  now(): number;
  /** Runs the task once, after that time. Disposing the result cancels it. */
  after(ms: number, task: () => void): Disposable;
}

/** The machine's own time. */
export const systemTimers: Timers = {
  now: () => performance.now(),
  after(ms, task) {
    const timer = setTimeout(task, ms);
    return { [Symbol.dispose]: () => clearTimeout(timer) };
  },
};

/** Waits for `ms` milliseconds on these timers. @throws the signal's reason if it aborts before that */
export async function sleep(timers: Timers, ms: number, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const { promise, resolve } = Promise.withResolvers<void>();
  const wake = (): void => resolve();
  using _timer = timers.after(ms, wake);
  signal.addEventListener("abort", wake);
  await promise;
  signal.removeEventListener("abort", wake);
  signal.throwIfAborted();
}

/** A number from 0 up to, but not including, 1; Math.random in the daemon. */
export type Random = () => number;

/**
 * Varies a duration at random by up to `share` of it in both directions, so that hosts do not act in step.
 */
export function jittered(ms: number, share: number, random: Random): number {
  return ms * (1 + share * (2 * random() - 1));
}
