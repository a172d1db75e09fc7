// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { START_ORDER_MAX } from "../../../lib/model/definition/start_order.ts";
import { moved, type Orders, placed } from "../../../lib/page/screens/reordering.ts";

const NONE = Infinity;

Deno.test("moved takes a VM one step, and renumbers only VMs that are in its way", () => {
  for (
    const [before, vm, direction, after] of [
      [{ a: NONE, b: NONE }, "b", "up", { a: NONE, b: 10 }],
      [{ a: 10, b: NONE }, "b", "up", { a: 10, b: 20 }],
      [{ a: 10, b: 20 }, "b", "up", { a: 10, b: 5 }],
      [{ a: 10, b: 20 }, "a", "up", { a: 10, b: 20 }],
      [{ a: 10, b: 20 }, "a", "down", { a: 30, b: 20 }],
      [{ a: 10, b: 20 }, "b", "down", { a: 10, b: NONE }],
      [{ a: 10, b: 10, c: 20 }, "a", "down", { a: 15, b: 10, c: 20 }],
      [{ a: 0, b: 1, c: 50, d: 1 }, "d", "up", { a: 0, b: 2, c: 50, d: 1 }],
    ] as const
  ) assert.deepEqual(Object.fromEntries(moved(new Map(Object.entries(before)), vm, direction)), after);
});

Deno.test("placed gives a VM a valid order of its own at that place, and keeps the sequence of the others", async () => {
  const order = fc.oneof(
    fc.nat(12),
    fc.integer({ min: START_ORDER_MAX - 3, max: START_ORDER_MAX }),
    fc.constant(NONE),
  );
  const sides = fc.constantFrom("before", "after");
  const property = fc.property(fc.array(order, { minLength: 2, maxLength: 12 }), sides, (numbers, side) => {
    const before: Orders = new Map(numbers.map((number, at) => [`vm${at}`, number]));
    const target = before.get("vm1") ?? NONE;
    const after = placed(before, "vm0", side, target);
    const old = (vm: string): number => before.get(vm) ?? NaN;
    const now = (vm: string): number => after.get(vm) ?? NaN;
    const others = [...before.keys()].slice(1);
    for (const number of after.values()) {
      assert.ok(number === NONE || Number.isInteger(number) && number >= 0 && number <= START_ORDER_MAX);
    }
    for (const one of others) {
      assert.equal(now(one) === NONE, old(one) === NONE);
      for (const other of others) assert.equal(now(one) < now(other), old(one) < old(other));
      if (side === "after" && target === NONE) continue;
      const isEarlier = side === "before" ? old(one) < target : old(one) <= target;
      assert.ok(isEarlier ? now(one) < now("vm0") : now(one) > now("vm0"));
    }
  });
  await fc.assert(property, { seed: 1, numRuns: 1_000 });
});
