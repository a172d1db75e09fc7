// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { restWhileIdle } from "../../../lib/daemon/resting.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { Job, pauseFor, regularly, wake } from "../../../lib/std/regularly.ts";

/** Replaces the interval timer and the monotonic clock. Returns what lets seconds pass. */
function fakeTime(held: DisposableStack): (seconds: number) => void {
  const real = { setInterval, clearInterval };
  let now = performance.now();
  let interval: { task: () => void; ms: number; due: number } | undefined;
  performance.now = () => now;
  Object.assign(globalThis, {
    setInterval: (task: () => void, ms: number) => (interval = { task, ms, due: now + ms }, 2 ** 30),
    clearInterval: () => interval = undefined,
  });
  held.defer(() => {
    Object.assign(globalThis, real);
    Reflect.deleteProperty(performance, "now");
  });
  return (seconds) => {
    for (let second = 0; second < seconds; second++) {
      now += 1_000;
      if (interval === undefined || now < interval.due - 1) continue;
      interval.due += interval.ms;
      interval.task();
    }
  };
}

Deno.test("a single host rests only while nothing can happen, and wakes at once", async () => {
  using time = new DisposableStack();
  const pass = fakeTime(time);
  await using held = new AsyncDisposableStack();
  const idle = {
    runstate: Runstate.poweroff as Runstate,
    operations: 0,
    connections: 0,
    hangs: false,
    refusal: undefined as Error | undefined,
    connected: true,
  };
  const state = { ...idle };
  const listeners: (() => void)[] = [];
  const listen = (listener: () => void) => (listeners.push(listener), new DisposableStack());
  const monitor = { revision: 0, domains: () => [state], onEvent: listen };
  const operations = { list: () => Array(state.operations), watch: listen };
  const files = { refusal() {}, hasWaitedFor: () => state.hangs };
  restWhileIdle(held, { monitor, operations, files, mount: state, hypervisor: state } as never, {
    hasConnections: () => state.connections > 0,
  });
  const runs = { usual: 0, paced: 0 };
  held.use(regularly(1_000, () => runs.usual++));
  held.use(new Job(() => runs.paced++, { everyMs: 15_000, keepsPace: true }));
  const runsIn = (seconds: number) => {
    Object.assign(runs, { usual: 0, paced: 0 });
    pass(seconds);
    return [runs.usual, runs.paced];
  };
  const fallAsleep = () => {
    Object.assign(state, idle);
    pass(150);
    assert.deepEqual(runsIn(240), [2, 16]);
    assert.equal(pauseFor(2_500), 120_000);
  };

  wake();
  assert.deepEqual(runsIn(105), [105, 7]);
  for (const listener of [wake, ...listeners]) {
    fallAsleep();
    listener();
    assert.deepEqual(runsIn(60), [60, 4]);
  }
  const causes = [
    { runstate: Runstate.paused },
    { operations: 1 },
    { connections: 1 },
    { hangs: true },
    { refusal: new Error("it is not mounted") },
    { connected: false },
  ];
  for (const cause of causes) {
    fallAsleep();
    Object.assign(state, cause);
    pass(15);
    assert.deepEqual(runsIn(300), [300, 20], JSON.stringify(cause));
  }
  fallAsleep();
  monitor.revision++;
  pass(15);
  assert.equal(pauseFor(2_500), 2_500);
});
