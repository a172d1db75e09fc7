// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Job, regularly } from "../../../lib/std/regularly.ts";
import { delay } from "../../../lib/std/delay.ts";
import { until } from "../../../scripts/lab/until.ts";

Deno.test("tasks that are due together run together, whenever they were added, until they are disposed", async () => {
  const runs = { half: [] as number[], whole: [] as number[], later: [] as number[] };
  // The first task runs at each beat, so it counts them.
  const note = (name: keyof typeof runs) => () => void runs[name].push(runs.half.length);
  using _half = regularly(1_000, note("half"));
  const whole = regularly(2_000, note("whole"));
  await delay(270);
  const earlier = runs.whole.length; // on a busy machine
  using _later = regularly(2_000, note("later"));
  await until("two runs", () => runs.later.length >= 2 || undefined, 60_000);
  whole[Symbol.dispose]();
  const together = [...runs.later];
  await until("another run", () => runs.later.length > together.length || undefined, 60_000);
  assert.deepEqual(runs.whole.slice(earlier), together);
  const [first = 0, second] = together;
  assert.equal(second, first + 2);
});

Deno.test("a task that fails keeps no other from running, and is reported", async () => {
  const reported = Promise.withResolvers<unknown>();
  const onError = (event: ErrorEvent) => {
    event.preventDefault();
    reported.resolve(event.error);
  };
  addEventListener("error", onError);
  try {
    const failure = new Error("a defect");
    using _failing = regularly(1_000, () => {
      throw failure;
    });
    const { promise, resolve } = Promise.withResolvers<void>();
    using _other = regularly(1_000, resolve);
    await Promise.all([promise, delay(1_100)]);
    assert.equal(await reported.promise, failure);
  } finally {
    removeEventListener("error", onError);
  }
});

Deno.test("a period that is no multiple of the beat is kept", async () => {
  let count = 0;
  {
    using _often = regularly(20, () => void count++);
    await until("ten runs", () => count >= 10 || undefined, 4_000); // ten beats would take 10 s
  }
  const before = count;
  await delay(100);
  assert.equal(count, before);
});

Deno.test("a failing job backs off up to its limit, and a success resets that", () => {
  const pauses: number[] = [], failures: number[] = [];
  const outcomes = ["throws", false, "throws", false, true, false];
  let next = () => {};
  using _job = new Job(() => {
    const outcome = outcomes.shift();
    if (outcome === "throws") throw new Error("unreachable");
    return outcome;
  }, {
    pauseMs: () => 1_000,
    backoff: { firstMs: 10, maxMs: 50 },
    onFailure: (_error, count) => failures.push(count),
    timers: {
      after(ms, task) {
        pauses.push(ms);
        next = task;
        return new DisposableStack();
      },
    },
  }).run();
  while (outcomes.length > 0) next();
  assert.deepEqual(pauses, [10, 20, 40, 50, 1_000, 10]);
  assert.deepEqual(failures, [1, 3]);
});

Deno.test("requests during a run share one more run, unless the job is disposed", async () => {
  const ends: (() => void)[] = [];
  const job = new Job(() => new Promise<void>((end) => ends.push(end)), { pauseMs: () => 60_000 });
  job.run().run().run();
  assert.equal(ends.length, 1);
  ends[0]?.();
  await job.idle;
  assert.equal(ends.length, 2);
  job.run()[Symbol.dispose]();
  ends[1]?.();
  await job.idle;
  assert.equal(ends.length, 2);
});
