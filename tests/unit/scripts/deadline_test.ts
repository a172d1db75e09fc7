// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Deadline } from "../../../scripts/deadline.ts";

/** What remains of a limit of 10 s after that time. */
function remainingAfter(elapsedMs: number, stalledMs: number) {
  const time = { now: 500, stalled: 70 };
  const deadline = new Deadline(10_000, { now: () => time.now, stalled: () => time.stalled });
  time.now += elapsedMs;
  time.stalled += stalledMs;
  return deadline.remainingMs;
}

Deno.test("a lab that is idle or stuck gets no more than the limit", () => {
  assert.equal(remainingAfter(4_000, 0), 6_000);
  assert.equal(remainingAfter(10_000, 0), 0);
});

Deno.test("the time in which a lab waits for a CPU does not count", () => {
  assert.equal(remainingAfter(15_000, 9_000), 4_000);
});

Deno.test("even a starved wait ends", () => {
  assert.equal(remainingAfter(40_000, 39_000), 0);
});
