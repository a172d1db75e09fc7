// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SingleFlight } from "../../../lib/std/single_flight.ts";

Deno.test("callers share the run that is under way, and a later caller gets a new one, also after a failure", async () => {
  const runs: PromiseWithResolvers<string>[] = [];
  const flight = new SingleFlight(() => {
    const run = Promise.withResolvers<string>();
    runs.push(run);
    return run.promise;
  });
  const [first, second] = [flight.run(), flight.run()];
  assert.equal(flight.running, first);
  runs[0]?.reject(new Error("lost"));
  await assert.rejects(first, /lost/);
  await assert.rejects(second, /lost/);
  assert.equal(flight.running, undefined);
  const third = flight.run();
  runs[1]?.resolve("found");
  assert.deepEqual([await third, runs.length], ["found", 2]);
});
