// SPDX-License-Identifier: GPL-2.0-or-later
/** Drives the queue with drawn work that has the steps and phases of the real use cases. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { sleep } from "../../../../lib/std/timers.ts";
import { busyCause } from "../../../../lib/vm/queue/errors.ts";
import { type RunningWork, VmQueue } from "../../../../lib/vm/queue/queue.ts";
import {
  COPIES,
  HEAD_START_MS,
  holdsLock,
  type Origin,
  type WorkKind,
} from "../../../../lib/vm/queue/rules.ts";
import { seedFor } from "../../../support/drawn_seed.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { inBackground } from "../../../../lib/std/background.ts";

const VM = "web1";
const MINUTE_MS = 60_000;
const STEP_MS = 1_000;
const JOBS = ["backup", "cycle", "snapshot", "merge", "prune"] as const;
const REQUESTS = [...JOBS, "sparsify", "clone", "change", "start", "migrate", "disk-change"] as const;

type Activity = typeof REQUESTS[number];
interface Plan {
  readonly activity: Activity;
  readonly origin: Origin;
  readonly ms: number;
  readonly waitsIfBusy?: boolean;
  readonly reserves?: boolean;
}

class Host {
  readonly time = new VirtualTime();
  /** Lets the promises that a timer has resolved take effect before time goes on. */
  readonly timers = {
    now: () => this.time.now(),
    after: (ms: number, task: () => void) =>
      this.time.after(ms, () => {
        this.time.settle();
        task();
      }),
  };
  readonly queue = new VmQueue({ timers: this.timers });
  readonly faults: unknown[] = [];

  async work(ms: number, signal = new AbortController().signal) {
    this.#checkExclusion();
    await sleep(this.timers, ms, signal);
  }

  /** Written without the rules, so that a mistake in those shows. */
  #checkExclusion() {
    const kinds = this.queue.list(VM).running.map(({ kind }) => kind);
    const count = (...some: WorkKind[]) => kinds.filter((kind) => some.includes(kind)).length;
    const isWrong = kinds.filter((kind) => holdsLock(kind) && kind !== "merge").length > 1 ||
      count("backup", "clone", "staging") > 1 ||
      count("backup", "clone") > 0 && count("capture") > 0 ||
      count(...COPIES) > 0 && count("snapshot", "merge", "sparsify", "disk-change", "start", "migrate") > 0;
    if (isWrong) this.faults.push(`these run together: ${kinds}`);
  }

  async carryOut({ activity, origin, ms, waitsIfBusy, reserves }: Plan) {
    const { queue } = this;
    const run = <T>(kind: WorkKind, task: (running: RunningWork) => Promise<T>) =>
      queue.run(VM, { kind, origin, waitsIfBusy, deadlineMs: MINUTE_MS }, task);
    const cleanUp = () => queue.locked(VM, () => this.work(STEP_MS));
    const kind = activity === "cycle" ? "capture" : activity === "merge" ? "snapshot" : activity;
    using place = reserves ? queue.reserve(VM, { kind, origin }) : undefined;
    await place?.ready;
    if (activity === "backup" || activity === "clone") {
      return await run(activity, async (running) => {
        try {
          await run("change", () => this.work(STEP_MS));
          await this.work(ms / 2, running.signal);
          running.changeKind(`${activity}-store`);
          await this.work(ms / 2, running.signal);
        } finally {
          await running.requeue("snapshot");
          await this.work(STEP_MS);
        }
      });
    }
    if (activity === "cycle") {
      using staging = await run("capture", async () => {
        await this.work(STEP_MS);
        return queue.hold(VM, { kind: "staging", origin, deadlineMs: MINUTE_MS });
      });
      try {
        return await this.work(ms, staging.signal);
      } finally {
        await cleanUp();
      }
    }
    await run(kind, async ({ signal }) => {
      using merge = activity === "merge" ? queue.hold(VM, { kind: "merge", origin }) : undefined;
      const isLong = activity === "merge" || activity === "sparsify" || activity === "prune";
      await this.work(isLong ? ms : STEP_MS, merge?.signal ?? signal);
    });
  }

  /** Returns whether it has completed. Anything but a collision is a fault. */
  attempt(plan: Plan): Promise<boolean> {
    return this.carryOut(plan).then(() => true, (error) => {
      if (!busyCause(error)) this.faults.push(error);
      return false;
    });
  }
}

const duration = fc.integer({ min: 1, max: 20 }).map((minutes) => minutes * MINUTE_MS);
const job = fc.record({
  activity: fc.constantFrom(...JOBS),
  origin: fc.constant("schedule" as const),
  ms: duration,
  reserves: fc.boolean(),
});
const request = fc.record({
  activity: fc.constantFrom(...REQUESTS),
  origin: fc.constantFrom("user" as const, "system" as const),
  ms: duration,
  waitsIfBusy: fc.boolean(),
});

Deno.test("VmQueue has no deadlock: any mix of work ends, never overlaps wrongly, and leaves nothing", async () => {
  const arrivals = fc.array(fc.tuple(fc.nat(5 * MINUTE_MS), fc.oneof(job, request)), { maxLength: 12 });
  await fc.assert(
    fc.property(arrivals, async (all) => {
      const host = new Host();
      let ended = 0;
      for (const [pauseMs, plan] of all) {
        await host.time.pass(pauseMs);
        inBackground(host.attempt(plan).then(() => void ended++));
      }
      await host.time.pass(12 * 25 * MINUTE_MS);
      assert.deepEqual(host.faults, []);
      assert.equal(ended, all.length);
      assert.deepEqual(host.queue.list(VM), { running: [], waiting: [] });
    }),
    { numRuns: 500, seed: seedFor("mixes of work") },
  );
});

Deno.test("VmQueue starves nothing: each job, and a request's long work, ends under schedules that never pause", async () => {
  const requested = fc.record({
    activity: fc.constantFrom("sparsify" as const, "merge" as const, "clone" as const, "backup" as const),
    origin: fc.constant("user" as const),
    ms: duration,
    waitsIfBusy: fc.constant(true),
  });
  const jobs = fc.array(job, { minLength: 1, maxLength: 6 });
  await fc.assert(
    fc.property(jobs, requested, fc.nat(60 * MINUTE_MS), async (plans, plan, arrivesAt) => {
      const host = new Host();
      // Each other job may run once before it, and the short ones again during their head start.
      const roundMs = [...plans, plan].reduce((sum, { ms }) => sum + ms + MINUTE_MS, HEAD_START_MS);
      const limitMs = 3 * roundMs;
      const lastRuns = plans.map(() => 0);
      for (const [index, plan] of plans.entries()) {
        inBackground((async () => {
          for (;;) {
            if (await host.attempt(plan)) lastRuns[index] = host.time.now();
            else host.faults.push(`a scheduled ${plan.activity} was refused or interrupted`);
            await host.work(plan.activity === "snapshot" ? MINUTE_MS : 1);
          }
        })());
      }
      await host.time.pass(arrivesAt);
      let isDone: boolean | undefined;
      inBackground(host.attempt(plan).then((done) => void (isDone = done)));
      for (let round = 0; round < 3; round++) {
        await host.time.pass(limitMs);
        assert.equal(isDone, true);
        for (const [index, last] of lastRuns.entries()) {
          assert.ok(host.time.now() - last < limitMs, `${plans[index]?.activity} has starved`);
        }
      }
      // Only the request may have interrupted something: the merge that ran when it arrived.
      assert.match(host.faults.join(), /^(a scheduled merge was refused or interrupted)?$/);
    }),
    { numRuns: 60, seed: seedFor("schedules") },
  );
});
