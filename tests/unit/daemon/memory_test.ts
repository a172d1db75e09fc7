// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HeapCompactor } from "../../../lib/daemon/memory.ts";

/** A heap of which 100 bytes are in use. `look` lets work happen, and tells whether it was then compacted. */
function compacted() {
  const now = { bytes: 200, cpuMs: 0 };
  const compactor = new HeapCompactor({
    bytes: () => now.bytes,
    cpuMs: () => now.cpuMs,
    compact: () => void (now.bytes = 100),
  });
  return function look({ bytes = 0, cpuMs = 0 } = {}): boolean {
    now.bytes += bytes;
    now.cpuMs += cpuMs;
    return compactor.look();
  };
}

Deno.test("the heap is compacted once after the start, and not again while it hardly grows", () => {
  const look = compacted();
  assert.equal(look(), true);
  for (let looks = 0; looks < 10; looks++) assert.equal(look({ bytes: 1 }), false);
});

Deno.test("the heap of a busy daemon is compacted only when its work is over", () => {
  const look = compacted();
  for (let looks = 0; looks < 10; looks++) assert.equal(look({ bytes: 50, cpuMs: 5_000 }), false);
  assert.equal(look(), true);
});

Deno.test("a heap that keeps growing is not compacted at each look", () => {
  const look = compacted();
  const looks = Array.from({ length: 7 }, () => look({ bytes: 50 }));
  assert.deepEqual(looks, [true, false, false, true, false, false, true]);
});
