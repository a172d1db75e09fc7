// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { inTurn, walkLength } from "../../support/walk_length.ts";

/** Calls a function as `--quick --seed` would, or as a full run if there is no seed. */
function withSeed<T>(seed: number | undefined, call: () => T): T {
  const settings = {
    VIRTX_TEST_QUICK: seed === undefined ? undefined : "1",
    VIRTX_TEST_SEED: seed?.toString(),
  };
  const set = (name: string, value: string | undefined) =>
    value === undefined ? Deno.env.delete(name) : Deno.env.set(name, value);
  using restore = new DisposableStack();
  for (const [name, value] of Object.entries(settings)) {
    restore.adopt(Deno.env.get(name), (before) => set(name, before));
    set(name, value);
  }
  return call();
}

Deno.test("consecutive seeds run each case exactly once, and no seed runs none", () => {
  for (let length = 1; length <= 9; length++) {
    const cases = Array.from({ length }, (_, index) => index);
    for (let turns = 1; turns <= 10; turns++) {
      assert.deepEqual(withSeed(undefined, () => inTurn(cases, turns)), cases);
      for (const firstSeed of [0, 1, 38]) {
        const runs = Array.from(
          { length: Math.min(turns, length) },
          (_, offset) => withSeed(firstSeed + offset, () => inTurn(cases, turns)),
        );
        assert.ok(runs.every((run) => run.length > 0));
        assert.deepEqual(runs.flat().sort(), cases);
      }
    }
  }
});

Deno.test("a quick walk takes a tenth of its steps, but no fewer than it needs", () => {
  const lengths = () => [walkLength("VIRTX_TEST_UNSET", 200), walkLength("VIRTX_TEST_UNSET", 200, 50)];
  assert.deepEqual(withSeed(1, lengths), [20, 50]);
  assert.deepEqual(withSeed(undefined, lengths), [200, 200]);
});
