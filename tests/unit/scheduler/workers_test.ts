// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runWhenFree, Workers } from "../../../lib/scheduler/jobs/workers.ts";
import { delay } from "../../../lib/std/delay.ts";
import { VmQueue } from "../../../lib/vm/queue/queue.ts";
import type { WorkKind } from "../../../lib/vm/queue/rules.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function scene() {
  const queue = new VmQueue({ timers: new VirtualTime() });
  const workers = new Workers();
  const run = <T>(kind: WorkKind | undefined, task: () => Promise<T>, whole?: WorkKind) =>
    runWhenFree({
      vm: "web",
      queue,
      ...kind && { firstStep: { kind } },
      ...whole && { kind: whole },
      takeWorker: () => workers.take(crypto.randomUUID(), 1, 0),
      isWanted: () => true,
    }, task);
  return { queue, run };
}

Deno.test("workers go to the longest overdue work first", async () => {
  const workers = new Workers();
  const order: number[] = [];
  await Promise.all([5, 3, 1, 2].map(async (due) => {
    using _worker = await workers.take("job", 1, due);
    order.push(due);
  }));
  assert.deepEqual(order, [5, 1, 2, 3]);
});

Deno.test("runWhenFree runs a scheduler's tasks on one VM one after the other", async () => {
  const { queue, run } = scene();
  let running = 0;
  const task = async (): Promise<number> => {
    running++;
    await delay(1);
    return running--;
  };
  const runs = [1, 2, 3, 4].map(() => run(undefined, task, "backup-job"));
  assert.deepEqual(await Promise.all(runs), [1, 1, 1, 1]);
  assert.deepEqual(queue.list("web"), { running: [], waiting: [] });
});

Deno.test("a job that waits for another job's retention is listed, and holds up no other work", async () => {
  const { queue, run } = scene();
  const other = queue.hold("web", { kind: "backup-job", origin: "schedule" });
  const waiting = run("backup", () => Promise.resolve("done"), "backup-job");
  await delay(0);
  assert.deepEqual(queue.waitingWork("web", 0).map(({ waitsfor }) => waitsfor), ["a backup job"]);
  assert.equal(await queue.run("web", { kind: "disk-change", origin: "user" }, () => Promise.resolve(1)), 1);
  other[Symbol.dispose]();
  assert.equal(await waiting, "done");
});

Deno.test("runWhenFree leaves work due that a migration refuses, and gives up its place", async () => {
  const { queue, run } = scene();
  using _migration = queue.hold("web", { kind: "migration", origin: "user" });
  assert.equal(await run("backup", () => assert.fail("it has run")), undefined);
  assert.deepEqual(queue.list("web").waiting, []);
});

Deno.test("a cycle's place is not ready while that of an older backup is", async () => {
  const time = new VirtualTime();
  const queue = new VmQueue({ timers: time });
  const other = queue.hold("web", { kind: "backup", origin: "schedule" });
  using backup = queue.reserve("web", { kind: "backup", origin: "schedule" });
  await time.pass(3_600_000);
  using cycle = queue.reserve("web", { kind: "capture", origin: "schedule" });
  other[Symbol.dispose]();
  assert.deepEqual([backup.isReady, cycle.isReady], [true, false]);
  await time.pass(30_000);
  assert.ok(cycle.isReady, "the backup has not come");
});

Deno.test("an older backup's place is not ready while that of a cycle is", async () => {
  const time = new VirtualTime();
  const queue = new VmQueue({ timers: time });
  const other = queue.hold("web", { kind: "backup-store", origin: "schedule" });
  using backup = queue.reserve("web", { kind: "backup", origin: "schedule" });
  await time.pass(3_600_000);
  const cycle = queue.reserve("web", { kind: "capture", origin: "schedule" });
  other[Symbol.dispose]();
  assert.deepEqual([backup.isReady, cycle.isReady], [false, true]);
  cycle[Symbol.dispose]();
  assert.ok(backup.isReady);
});
