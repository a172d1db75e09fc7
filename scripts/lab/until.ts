// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { settlesWithin } from "../../lib/std/timeout.ts";
import { Deadline } from "../deadline.ts";

/**
 * The shortest and the longest pause between two attempts. In between, a pause is a twentieth of the time
 * that has passed, because many tests that poll often would slow each other down.
 */
const PAUSE_MS = 20, PAUSE_MAX_MS = 200;

/**
 * A pause is also at least REST times as long as the last attempt, which may have started a program, but at
 * most REST_MAX_MS.
 */
const REST = 2, REST_MAX_MS = 1_000;

/**
 * Repeats a function until it returns a value other than undefined.
 * @param what the condition, for the error message
 * @param timeoutMs the time after which it fails. It grows on a busy machine, see {@link Deadline}
 * @param intervalMs the pause between two attempts. By default it grows with the time that has passed, and
 * with the duration of an attempt
 */
export async function until<T>(
  what: string,
  ask: () => Promise<T | undefined> | T | undefined,
  timeoutMs: number,
  intervalMs?: number,
): Promise<T> {
  const began = performance.now();
  const deadline = new Deadline(timeoutMs);
  for (;;) {
    const asked = performance.now();
    const answer = await ask();
    if (answer !== undefined) return answer;
    const now = performance.now();
    const passedMs = now - began;
    if (passedMs > timeoutMs && deadline.remainingMs <= 0) throw timedOut(what, timeoutMs);
    await delay(intervalMs ?? pauseAfter(passedMs, now - asked));
  }
}

/**
 * Waits for a promise with a fixed time limit, for tests of what must be prompt. It fails like {@link until},
 * so that the test is run again on an idle machine, see scripts/test/run_plan.ts.
 * @param what is waited for, for the error message
 */
export async function within<T>(timeoutMs: number, what: string, work: Promise<T>): Promise<T> {
  if (!await settlesWithin(timeoutMs, work)) throw timedOut(what, timeoutMs);
  return await work;
}

function timedOut(what: string, timeoutMs: number): Error {
  return new Error(`Waited ${timeoutMs / 1000} s in vain for ${what}`);
}

function pauseAfter(passedMs: number, tookMs: number): number {
  const growing = Math.min(Math.max(PAUSE_MS, passedMs / 20), PAUSE_MAX_MS);
  return Math.max(growing, Math.min(REST * tookMs, REST_MAX_MS));
}
