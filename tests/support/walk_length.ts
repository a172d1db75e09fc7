// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The quick forms of long tests. With `--quick`, walks are shorter, and cases take turns: seed 1 has the
 * first turn, seed 2 the second, and so on in a circle. Without it, everything runs.
 */
import { QUICK_SHARE } from "../../scripts/test/rotation.ts";

type TestBody = (t: Deno.TestContext) => void | Promise<void>;

function isQuick(): boolean {
  return Deno.env.has("VIRTX_TEST_QUICK");
}

/**
 * The number of a walk's steps: the variable's value if it is set, or else fewer with `--quick`.
 * @param fewest what the test's assertions need
 */
export function walkLength(variable: string, full: number, fewest = 1): number {
  const quick = Math.max(fewest, Math.ceil(full * QUICK_SHARE));
  return Number(Deno.env.get(variable) ?? (isQuick() ? quick : full));
}

/** Whether a case is to run. @param index counts from 0, and wraps around after the last turn */
export function hasTurn(index: number, turns: number): boolean {
  const seed = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);
  return !isQuick() || (index + 1) % turns === seed % turns;
}

/**
 * The cases that are to run, at least one. Nested calls reach all combinations only if their numbers of turns
 * have no common divisor.
 * @param turns by default, one for each case
 */
export function inTurn<T>(cases: readonly T[], turns: number = cases.length): readonly T[] {
  return cases.filter((_, index) => hasTurn(index, Math.min(turns, cases.length)));
}

/** Replaces `Deno.test` in a file whose tests take turns. The file fails if a turn would have no test. */
export function testsInTurn(turns: number): (name: string, body: TestBody) => void {
  let count = 0;
  addEventListener("unload", () => {
    if (count < turns) throw new Error(`${turns} turns need as many tests, but there are only ${count}`);
  });
  return (name, body) => {
    if (hasTurn(count++, turns)) Deno.test(name, body);
  };
}

/** Replaces `t.step` for independent steps that take turns. */
export function stepsInTurn(
  t: Deno.TestContext,
  turns: number,
): (name: string, body: TestBody) => Promise<void> {
  let count = 0;
  return async (name, body) => {
    if (hasTurn(count++, turns)) await t.step(name, body);
  };
}
