// SPDX-License-Identifier: GPL-2.0-or-later

/**
 * Returns a function that runs the steps of a test, each of which needs what the previous ones have left.
 * After a step has failed, the others are ignored: their errors would only hide the first one, and make a
 * time-out look like a wrong answer.
 */
export function dependentSteps(
  t: Deno.TestContext,
): (name: string, fn: (t: Deno.TestContext) => void | Promise<void>) => Promise<void> {
  let whole = true;
  return async (name, fn) => {
    whole = await t.step({ name, fn, ignore: !whole }) && whole;
  };
}
