// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../../lib/std/delay.ts";
import type { BenchRow } from "../row.ts";
import { percentile } from "./stall.ts";

/** Does a job once, and returns the milliseconds that it took. */
export type TimedJob = (round: number) => Promise<number>;
/** By name, in the order of a round. */
export type TimedJobs = Readonly<Record<string, TimedJob>>;

/** For what a job has left to the background. */
const SETTLE_MS = 150;

/**
 * Times the same jobs of two programs, which go first in turns. A round that warms both up is left out.
 * @returns the medians of each job, and the median of the ratios within the rounds
 */
export async function inTurns(
  rounds: number,
  ours: TimedJobs,
  comparedTo: string,
  theirs: TimedJobs,
): Promise<BenchRow[]> {
  const pairs: { readonly name: string; readonly ours: number; readonly theirs: number }[] = [];
  for (let round = 0; round <= rounds; round++) {
    for (const name of Object.keys(ours)) {
      const times = new Map<TimedJobs, number | undefined>();
      for (const side of round % 2 === 0 ? [ours, theirs] : [theirs, ours]) {
        await delay(SETTLE_MS);
        times.set(side, await side[name]?.(round));
      }
      if (round > 0) pairs.push({ name, ours: times.get(ours) ?? NaN, theirs: times.get(theirs) ?? NaN });
    }
  }
  return Array.from(Map.groupBy(pairs, ({ name }) => name), ([name, all]) => ({
    name,
    value: percentile(all.map((pair) => pair.ours), 0.5),
    unit: "ms",
    comparedTo,
    comparedValue: percentile(all.map((pair) => pair.theirs), 0.5),
    ratio: percentile(all.map((pair) => pair.ours / pair.theirs), 0.5),
  }));
}

/**
 * Makes jobs of command lines, in which @ stands for the round. The shell takes the time, so that entering
 * its namespaces is no part of it.
 */
export function shellJobs(
  shell: (line: string) => Promise<string>,
  lines: Readonly<Record<string, string>>,
): TimedJobs {
  const job = (line: string): TimedJob => async (round) => {
    const command = line.replaceAll("@", String(round));
    const timed = `a=$EPOCHREALTIME; ${command} > /dev/null < /dev/null && echo $a $EPOCHREALTIME`;
    const [began = NaN, ended = NaN] = (await shell(timed)).split(" ").map(Number);
    return 1_000 * (ended - began);
  };
  return Object.fromEntries(Object.entries(lines).map(([name, line]) => [name, job(line)]));
}

/** Makes jobs of functions of this process. */
export function localJobs(tasks: Readonly<Record<string, (round: number) => Promise<unknown>>>): TimedJobs {
  const job = (task: (round: number) => Promise<unknown>): TimedJob => async (round) => {
    const began = performance.now();
    await task(round);
    return performance.now() - began;
  };
  return Object.fromEntries(Object.entries(tasks).map(([name, task]) => [name, job(task)]));
}
