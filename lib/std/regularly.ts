// SPDX-License-Identifier: GPL-2.0-or-later
import { jittered, systemTimers, type Timers } from "./timers.ts";

/** When a {@link Job} runs by itself. */
export interface Schedule {
  /** A fixed rate, see {@link onBeat}. A turn is skipped while the task still runs. */
  readonly everyMs?: number;
  /** Whether it keeps that rate during a {@link rest}. It must be a multiple of {@link REST_BEAT_MS}. */
  readonly keepsPace?: boolean | undefined;
  /** The pause after each run. After undefined, the job rests until it is asked to run. */
  readonly pauseMs?: () => number | undefined;
  /** The pause after a failed run instead. It doubles with each failure in a row. */
  readonly backoff?: { readonly firstMs: number; readonly maxMs: number };
  /** Pauses vary by this share, so that hosts do not act in step. */
  readonly jitter?: number;
  /** Gets what the task throws, and the number of failures in a row. By default that is an uncaught error. */
  readonly onFailure?: ((error: unknown, failures: number) => void) | undefined;
  /** The clock for pauses. */
  readonly timers?: Pick<Timers, "after">;
}

/** Runs periodic or retried work until disposed. Runs never overlap. */
export class Job implements Disposable {
  readonly #task: () => unknown;
  readonly #schedule: Schedule;
  readonly #rate: Disposable | undefined;
  #planned: Disposable | undefined;
  #last: Promise<void> = Promise.resolve();
  #failures = 0;
  #isRunning = false;
  #isWanted = false;
  #isDisposed = false;

  /**
   * Without `everyMs`, nothing happens before {@link run} or {@link runIn}.
   * @param task fails by throwing, or by returning false if it has reported the cause itself
   */
  constructor(task: () => unknown, schedule: Schedule) {
    this.#task = task;
    this.#schedule = schedule;
    if (schedule.everyMs) {
      this.#rate = onBeat(schedule.everyMs, () => this.#isRunning || this.run(), schedule.keepsPace);
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#rate?.[Symbol.dispose]();
    this.#planned?.[Symbol.dispose]();
  }

  /** Resolves when the current run has ended. */
  get idle(): Promise<void> {
    return this.#last;
  }

  /** Runs the task now, or once more right after the current run. */
  run(): this {
    this.#planned?.[Symbol.dispose]();
    this.#planned = undefined;
    this.#isWanted = this.#isRunning;
    if (!this.#isRunning && !this.#isDisposed) this.#last = this.#runOnce().catch(reportError);
    return this;
  }

  /** Plans a run, unless one is planned already. */
  runIn(ms: number): this {
    const { timers = systemTimers } = this.#schedule;
    if (!this.#isDisposed) this.#planned ??= timers.after(ms, () => this.run());
    return this;
  }

  async #runOnce(): Promise<void> {
    const { pauseMs, backoff, jitter = 0, onFailure } = this.#schedule;
    this.#isRunning = true;
    try {
      const result = this.#task();
      const hasFailed = (result instanceof Promise ? await result : result) === false;
      this.#failures = hasFailed ? this.#failures + 1 : 0;
    } catch (error) {
      this.#failures++;
      if (onFailure === undefined) throw error;
      onFailure(error, this.#failures);
    } finally {
      this.#isRunning = false;
      const ms = backoff && this.#failures > 0
        ? Math.min(backoff.firstMs * 2 ** (this.#failures - 1), backoff.maxMs)
        : pauseMs?.();
      if (this.#isWanted) this.run();
      else if (ms !== undefined) this.runIn(jittered(ms, jitter, Math.random));
    }
  }
}

/** Starts a job with a fixed rate. */
export function regularly(everyMs: number, task: () => unknown, onFailure?: Schedule["onFailure"]): Job {
  return new Job(task, { everyMs, onFailure });
}

/** The time between two beats. Periods are multiples of it. */
export const BEAT_MS = 1_000;
/** During a rest: the time between two beats, and the shortest period. */
export const REST_BEAT_MS = 15_000;
const REST_PERIOD_MS = 120_000;

interface Regular {
  /** Its period in beats. */
  readonly beats: number;
  readonly task: () => void;
  readonly keepsPace: boolean;
}

const regulars = new Set<Regular>();
let timer: ReturnType<typeof setInterval> | undefined;
let beats = 0;
let isResting = false;
let wokenAt = -Infinity;
let stirredAt = performance.now();

/** Slows the periodic tasks down until {@link wake}, since nothing that they look for can happen. */
export function rest(): void {
  if (isResting) return;
  isResting = true;
  restartTimer();
}

/** Notes that something is going on, and ends a rest. */
export function wake(): void {
  stirredAt = performance.now();
  if (!isResting) return;
  isResting = false;
  wokenAt = stirredAt;
  restartTimer();
}

/** @param time as performance.now has it */
export function hasRestedSince(time: number): boolean {
  return isResting || wokenAt >= time;
}

/** The time since the last {@link wake}. */
export function quietMs(): number {
  return performance.now() - stirredAt;
}

/** For a job with its own timer: its usual pause, or a longer one during a rest. */
export function pauseFor(ms: number): number {
  return isResting ? Math.max(ms, REST_PERIOD_MS) : ms;
}

/**
 * Runs a task periodically until disposed, the first time within one period. All tasks share one timer, so
 * that tasks that are due together wake the process up only once. At rest, waking up is most of its work. The
 * tasks do not keep the process alive.
 *
 * @param ms the period. If it is not a multiple of {@link BEAT_MS}, the task gets its own timer
 */
function onBeat(ms: number, task: () => void, keepsPace: boolean = false): Disposable {
  if (ms % BEAT_MS !== 0) {
    const own = setInterval(task, ms);
    Deno.unrefTimer(own);
    return { [Symbol.dispose]: () => clearInterval(own) };
  }
  const regular = { beats: ms / BEAT_MS, task, keepsPace };
  regulars.add(regular);
  if (timer === undefined) restartTimer();
  return {
    [Symbol.dispose]() {
      regulars.delete(regular);
      if (regulars.size === 0) restartTimer();
    },
  };
}

function restartTimer(): void {
  clearInterval(timer);
  timer = undefined;
  if (regulars.size > 0) Deno.unrefTimer(timer = setInterval(beat, isResting ? REST_BEAT_MS : BEAT_MS));
}

function beat(): void {
  const before = beats;
  const shortest = isResting ? REST_PERIOD_MS / BEAT_MS : 0;
  beats += isResting ? REST_BEAT_MS / BEAT_MS : 1;
  for (const { beats: own, task, keepsPace } of regulars) {
    const period = keepsPace ? own : Math.max(own, shortest);
    if (Math.floor(beats / period) > Math.floor(before / period)) task();
  }
}
