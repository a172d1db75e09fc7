// SPDX-License-Identifier: GPL-2.0-or-later
import type { TestCounts } from "./junit.ts";
import { summary } from "./transcript.ts";

/** The result of one or more parts of a test run. */
export interface Outcome extends TestCounts {
  /** The error report of each test process that failed. */
  readonly failures: readonly string[];
  /** The commands that repeat the failures. */
  readonly repeat?: readonly string[];
  /** Whether every failure was a time-out. */
  readonly onlyWaited?: boolean;
  /** The parts that passed only on a retry, each with its first failure. */
  readonly flaky?: readonly string[];
  /** The names of the tests that did not run. */
  readonly skipped?: readonly string[];
}

export const NOTHING_RUN: Outcome = { passed: 0, failed: 0, failures: [] };

export function sum(some: Outcome, others: Outcome): Outcome {
  return {
    passed: some.passed + others.passed,
    failed: some.failed + others.failed,
    failures: [...some.failures, ...others.failures],
    repeat: [...some.repeat ?? [], ...others.repeat ?? []],
    flaky: [...some.flaky ?? [], ...others.flaky ?? []],
    skipped: [...some.skipped ?? [], ...others.skipped ?? []],
  };
}

/** The outcome of a part that ran twice. A lost event also looks like a time-out, so the first is kept. */
export function afterRetry(part: string, first: Outcome, second: Outcome): Outcome {
  if (second.failed > 0) return second;
  return { ...second, flaky: [[part, summary(first.failures), ...first.repeat ?? []].join("\n")] };
}

/** The end of the output. Its last line is always `N passed, N failed`, after the advice. */
export function closingLines(outcome: Outcome, advice: readonly string[] = []): string {
  const { passed, failed, failures, repeat = [], flaky = [], skipped = [] } = outcome;
  const list = (title: string, items: readonly string[]): readonly string[] =>
    items.length === 0
      ? []
      : [[`${items.length} ${title}:`, ...items.map((item) => item.replaceAll("\n", "\n    "))].join("\n  ")];
  return [
    ...failures,
    ...list("skipped", skipped),
    ...failures.length > 0 ? [`== In short\n${summary(failures)}`] : [],
    ...repeat.length > 0 ? [["To repeat:", ...repeat].join("\n  ")] : [],
    ...list("flaky (passed only on a retry)", flaky),
    ...advice,
    `${passed} passed, ${failed} failed`,
  ].map((block) => `\n${block}\n`).join("");
}
