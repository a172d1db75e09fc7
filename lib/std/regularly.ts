// SPDX-License-Identifier: GPL-2.0-or-later
/** The time between two beats. Periods are multiples of it. */
const BEAT_MS = 1_000;

interface Regular {
  /** Its period in beats. */
  readonly beats: number;
  readonly task: () => void;
}

const regulars = new Set<Regular>();
let timer: ReturnType<typeof setInterval> | undefined;
let beats = 0;

/**
 * Runs a task periodically until disposed, the first time within one period. All tasks share one timer, so
 * that tasks that are due together wake the process up only once. At rest, waking up is most of its work. The
 * tasks do not keep the process alive.
 *
 * @param ms the period. If it is not a multiple of {@link BEAT_MS}, the task gets its own timer
 */
export function regularly(ms: number, task: () => void): Disposable {
  if (ms % BEAT_MS !== 0) {
    const own = setInterval(task, ms);
    Deno.unrefTimer(own);
    return { [Symbol.dispose]: () => clearInterval(own) };
  }
  const regular = { beats: ms / BEAT_MS, task };
  regulars.add(regular);
  if (timer === undefined) Deno.unrefTimer(timer = setInterval(beat, BEAT_MS));
  return {
    [Symbol.dispose]() {
      regulars.delete(regular);
      if (regulars.size > 0) return;
      clearInterval(timer);
      timer = undefined;
    },
  };
}

function beat(): void {
  beats++;
  for (const { beats: period, task } of regulars) {
    if (beats % period !== 0) continue;
    try {
      task();
    } catch (error) {
      reportError(error); // the others must go on
    }
  }
}
