// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { sharedCall } from "../../../lib/std/shared_call.ts";

Deno.test("simultaneous calls share a run, but nobody gets one that has begun", async () => {
  const gate = Promise.withResolvers<void>();
  let runs = 0;
  const call = sharedCall(async () => {
    const run = ++runs;
    await gate.promise;
    return run;
  });
  const together = [call(), call()];
  await Promise.resolve();
  const later = call();
  gate.resolve();
  assert.deepEqual(await Promise.all([...together, later]), [1, 1, 2]);
});
