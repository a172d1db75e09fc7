// SPDX-License-Identifier: GPL-2.0-or-later
import { durationOf, type Durations, total } from "./durations.ts";

/** A difference is listed if it is at least this large, both as a factor and in CPU seconds. */
const NOTABLE_FACTOR = 1.5;
const NOTABLE_SECONDS = 10;
const LISTED_MAX = 10;

/**
 * Compares the CPU times of a run with the recorded ones, on which the budgets rest.
 * @param measured the files and steps whose CPU time was measured
 */
export function describeTimes(measured: Durations, recorded: Durations): string {
  const names = [...measured.keys()];
  const measuredSeconds = total([...measured.values()]).cpu;
  const recordedSeconds = total(names.map((name) => durationOf(name, recorded))).cpu;
  // Another machine is faster or slower in everything, which says nothing about a test.
  const pace = measuredSeconds / recordedSeconds;
  const notable = [...measured].map(([name, { cpu }]) => {
    const before = durationOf(name, recorded);
    const expected = before.cpu * pace;
    const factor = Math.max(cpu / expected, expected / cpu);
    const source = before.estimated ? "estimated" : "recorded";
    const line = `${name}: ${cpu.toFixed(0)} s, ${source} ${before.cpu.toFixed(0)} s`;
    return { line, factor, seconds: Math.abs(cpu - expected) };
  }).filter(({ factor, seconds }) => factor >= NOTABLE_FACTOR && seconds >= NOTABLE_SECONDS);
  return [
    `CPU time: ${measuredSeconds.toFixed(0)} s measured, ${
      recordedSeconds.toFixed(0)
    } s by the recorded durations.`,
    ...notable.sort((a, b) => b.seconds - a.seconds).slice(0, LISTED_MAX).map(({ line }) => line),
  ].join("\n  ");
}
