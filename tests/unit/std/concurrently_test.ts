// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { allInOrder, forEachConcurrently } from "../../../lib/std/concurrently.ts";
import { delay } from "../../../lib/std/delay.ts";

Deno.test("each item has its turn, in order, and no more than the limit at a time", async () => {
  const begun: number[] = [];
  let running = 0, most = 0;
  await forEachConcurrently(3, [5, 1, 4, 2, 3, 6], async (item) => {
    begun.push(item);
    most = Math.max(most, ++running);
    await delay(item);
    running--;
  });
  assert.deepEqual(begun, [5, 1, 4, 2, 3, 6]);
  assert.deepEqual([most, running], [3, 0]);
});

Deno.test("after a failure no further item is begun", async () => {
  const begun: number[] = [];
  const done = Promise.withResolvers<void>();
  const working = forEachConcurrently(2, [0, 1, 2, 3], async (item) => {
    begun.push(item);
    if (item === 0) throw new Error("broken");
    await delay(1);
    done.resolve();
  });
  await assert.rejects(working, { message: "broken" });
  await done.promise;
  await delay(1);
  assert.deepEqual(begun, [0, 1]);
});

Deno.test("steps side by side all end, and fail as they would in order", async () => {
  assert.deepEqual(await allInOrder([delay(1).then(() => "a"), false]), ["a", false]);
  let hasEnded = false;
  const steps = [
    delay(1).then(() => Promise.reject(new Error("first"))),
    Promise.reject(new Error("second")),
    delay(5).then(() => hasEnded = true),
  ];
  await assert.rejects(allInOrder(steps), /first/);
  assert.ok(hasEnded);
});
