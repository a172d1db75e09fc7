// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../../lib/model/error.ts";
import { busyCause, VmBusy, WorkInterrupted } from "../../../../lib/vm/queue/errors.ts";
import { RESERVATION_MS } from "../../../../lib/vm/queue/precedence.ts";
import {
  LOCK_TIMEOUT_MS,
  type RunningWork,
  VmQueue,
  type WorkRequest,
} from "../../../../lib/vm/queue/queue.ts";
import { HEAD_START_MS, type Origin, type WorkKind } from "../../../../lib/vm/queue/rules.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const VM = "web1";
const HOUR_MS = 3_600_000;

class Scene {
  readonly time = new VirtualTime();
  readonly queue = new VmQueue({ timers: this.time });

  /** Sends work that lasts until it is ended or interrupted. */
  async send(kind: WorkKind, origin: Origin, more: Partial<WorkRequest> = {}) {
    const ending = Promise.withResolvers<void>();
    const work = {
      state: "waiting",
      waitsFor: undefined as string | undefined,
      running: undefined as RunningWork | undefined,
      error: undefined as VirtxError | undefined,
      end: async (error?: Error) => {
        if (error) ending.reject(error);
        else ending.resolve();
        await this.pass(0);
      },
    };
    const request: WorkRequest = {
      kind,
      origin,
      what: kind,
      onWait: (it) => work.waitsFor = it?.name,
      ...more,
    };
    this.queue.run(VM, request, (running) => {
      Object.assign(work, { state: "running", running });
      running.signal.addEventListener("abort", () => ending.reject(running.signal.reason));
      return ending.promise;
    }).then(() => work.state = "done", (error) => Object.assign(work, { state: "failed", error }));
    await this.pass(0);
    return work;
  }

  async pass(ms: number) {
    await this.time.pass(ms);
    await this.time.pass(0);
  }
}

function statesOf(...all: { state: string }[]) {
  return all.map(({ state }) => state).join(" ");
}

Deno.test("a request that times out names the holder of the lock, and the others keep their order", async () => {
  const scene = new Scene();
  const update = await scene.send("change", "user", { what: 'update VM "web1"' });
  const late = await scene.send("change", "user", { what: 'boot VM "web1"' });
  assert.equal(late.waitsFor, 'another operation (update VM "web1")');
  await scene.pass(LOCK_TIMEOUT_MS - 1);
  const first = await scene.send("change", "user");
  const second = await scene.send("change", "system");
  await scene.pass(1);
  assert.deepEqual([late.error?.code, late.error?.retryAfterS, late.waitsFor], ["vm_busy", 10, undefined]);
  assert.equal(
    late.error?.message,
    'Cannot boot VM "web1": another operation (update VM "web1") has been in progress for 60 s',
  );
  await update.end();
  assert.equal(statesOf(first, second), "running waiting");
});

Deno.test("wait-if-busy outwaits background work that has the lock, but not another request", async () => {
  for (
    const [origin, state] of [["schedule", "waiting"], ["system", "waiting"], ["user", "failed"]] as const
  ) {
    const scene = new Scene();
    await scene.send("snapshot", origin);
    const waiting = await scene.send("change", "user", { waitsIfBusy: true });
    const plain = await scene.send("change", "user");
    await scene.pass(HOUR_MS);
    assert.equal(statesOf(waiting, plain), `${state} failed`, origin);
  }
});

Deno.test("the hours behind a backup do not count towards the timeout of the lock", async () => {
  const scene = new Scene();
  const backup = await scene.send("backup", "schedule");
  const snapshot = await scene.send("snapshot", "user", { waitsIfBusy: true });
  await scene.pass(HOUR_MS);
  const pause = await scene.send("change", "user");
  await backup.end();
  await pause.end();
  assert.equal(snapshot.state, "running");
});

Deno.test("work that is cancelled while it waits is not carried out", async () => {
  const scene = new Scene();
  const holder = await scene.send("change", "user");
  const cancel = new AbortController();
  const waiting = await scene.send("change", "user", { what: "update it", signal: cancel.signal });
  cancel.abort(new VirtxError("cancelled", "it was cancelled"));
  await holder.end();
  assert.deepEqual([waiting.error?.kind, waiting.running], ["cancelled", undefined]);
  assert.equal(waiting.error?.message, "Cannot update it: it was cancelled");
  assert.equal(busyCause(waiting.error), undefined);
});

Deno.test("a request, and HA, go before a schedule that has waited for a day", async () => {
  const scene = new Scene();
  const merge = await scene.send("merge", "schedule");
  const snapshot = await scene.send("snapshot", "schedule");
  await scene.pass(24 * HOUR_MS);
  assert.deepEqual([merge.state, snapshot.waitsFor], ["running", "a merge of snapshots"]);
  const start = await scene.send("start", "system");
  const stop = await scene.send("change", "user");
  assert.ok(merge.error instanceof WorkInterrupted && merge.error.by === "start");
  assert.equal(statesOf(start, stop, snapshot), "running waiting waiting");
  await start.end();
  assert.equal(statesOf(stop, snapshot), "running waiting");
});

Deno.test("a merge that is over at once is not interrupted", async () => {
  const scene = new Scene();
  const merge = await scene.send("merge", "user");
  await scene.send("change", "user");
  await scene.pass(100);
  await merge.end();
  assert.equal(merge.state, "done");
});

Deno.test("a migration gives a backup its deadline, counted from its own arrival", async () => {
  const scene = new Scene();
  const backup = await scene.send("backup", "schedule", { deadlineMs: 90_000 });
  await scene.pass(HOUR_MS);
  const next = await scene.send("backup", "schedule");
  const migrate = await scene.send("migrate", "user");
  await scene.pass(89_999);
  assert.deepEqual([backup.state, migrate.waitsFor], ["running", "a backup"]);
  await scene.pass(1);
  assert.equal(backup.error?.message, "it was cancelled in favour of a migration");
  assert.equal(statesOf(migrate, next), "running waiting");
  using _migration = scene.queue.hold(VM, { kind: "migration", origin: "user" });
  await migrate.end();
  assert.ok(next.error instanceof VmBusy && next.error.reason === "migration");
  assert.equal(next.error.code, "vm_busy");
});

Deno.test("a migration that is cancelled leaves the backup alone", async () => {
  const scene = new Scene();
  const backup = await scene.send("backup", "user", { deadlineMs: 60_000 });
  const cancel = new AbortController();
  await scene.send("migrate", "user", { signal: cancel.signal });
  cancel.abort(new VirtxError("cancelled", "it was cancelled"));
  await scene.pass(HOUR_MS);
  assert.equal(backup.state, "running");
});

Deno.test("a scheduled backup lets short work go first until it has aged", async () => {
  for (
    const [ms, states] of [[HEAD_START_MS - 1, "waiting running"], [HEAD_START_MS + 1, "running waiting"]]
  ) {
    const scene = new Scene();
    const first = await scene.send("backup", "schedule");
    const backup = await scene.send("backup", "schedule");
    await scene.pass(Number(ms));
    const capture = await scene.send("capture", "schedule");
    await first.end();
    assert.equal(statesOf(backup, capture), states);
  }
});

Deno.test("a backup's later phase lets cycles in, and its return to the first waits for them", async () => {
  const scene = new Scene();
  const backup = await scene.send("backup", "user");
  const snapshot = await scene.send("snapshot", "schedule");
  const capture = await scene.send("capture", "schedule");
  backup.running?.changeKind("backup-store");
  await scene.pass(0);
  assert.equal(statesOf(snapshot, capture), "waiting running");
  const staging = scene.queue.hold(VM, { kind: "staging", origin: "schedule" });
  await capture.end();
  const requeued = backup.running?.requeue("backup");
  await scene.pass(HOUR_MS);
  assert.deepEqual([scene.queue.has(VM, "backup"), backup.waitsFor], [false, "a replication cycle"]);
  staging[Symbol.dispose]();
  await requeued;
  assert.deepEqual(scene.queue.list(VM).running.map(({ kind }) => kind), ["backup"]);
  const step = await scene.send("snapshot", "user", { within: backup.running });
  assert.equal(statesOf(step, snapshot), "running waiting");
});

Deno.test("a reservation keeps its place against later backups, but not for ever and not against a request", async () => {
  const scene = new Scene();
  const first = await scene.send("backup", "schedule");
  using place = scene.queue.reserve(VM, { kind: "snapshot", origin: "schedule" });
  const second = await scene.send("backup", "schedule");
  assert.deepEqual([place.isReady, place.blocker?.name], [false, "a backup"]);
  await first.end();
  await place.ready;
  const requested = await scene.send("backup", "user");
  assert.equal(statesOf(requested, second), "running waiting");
  await requested.end();
  await scene.pass(RESERVATION_MS - 1);
  assert.equal(second.state, "waiting");
  await scene.pass(1);
  assert.equal(second.state, "running");
});

Deno.test("a reservation is used up by its work, unless it is kept", async () => {
  for (const keep of [false, true]) {
    const scene = new Scene();
    using _place = scene.queue.reserve(VM, { kind: "backup", origin: "schedule" }, { keep });
    await scene.pass(1);
    using other = scene.queue.reserve(VM, { kind: "backup", origin: "schedule" });
    const backup = await scene.send("backup", "schedule");
    assert.deepEqual([backup.state, other.isReady], ["running", false]);
    await backup.end();
    assert.equal(other.isReady, !keep);
  }
});

Deno.test("a scheduled backup does not slip in between the steps of a request that has waited", async () => {
  const scene = new Scene();
  const first = await scene.send("backup", "schedule");
  const second = await scene.send("backup", "schedule");
  const check = await scene.send("snapshot", "user", { waitsIfBusy: true, isCheck: true });
  await first.end();
  await check.end();
  await scene.pass(100);
  const revert = await scene.send("snapshot", "user", { waitsIfBusy: true });
  assert.equal(statesOf(revert, second), "running waiting");
  await revert.end();
  await scene.pass(2_000);
  assert.equal(second.state, "running");
});

Deno.test("a cycle that has waited for a clone lets it remove its temporary snapshot first", async () => {
  const scene = new Scene();
  const clone = await scene.send("clone", "user");
  const capture = await scene.send("capture", "schedule");
  await clone.end();
  const removal = await scene.send("snapshot", "user");
  assert.equal(statesOf(removal, capture), "running waiting");
  await removal.end();
  await scene.pass(2_000);
  assert.equal(capture.state, "running");
});

Deno.test("work of a cancelled operation may still undo something, but does not wait for a backup", async () => {
  const scene = new Scene();
  const signal = AbortSignal.abort(new VirtxError("cancelled", "it was cancelled"));
  await scene.send("backup", "schedule");
  const holder = await scene.send("change", "user");
  const undo = await scene.send("change", "user", { signal });
  const snapshot = await scene.send("snapshot", "user", { signal, waitsIfBusy: true });
  await holder.end();
  assert.deepEqual([undo.state, snapshot.error?.code], ["running", "cancelled"]);
});

Deno.test("a cycle that a switchover has interrupted does not wait for the place that this keeps", async () => {
  for (const isLocked of [false, true]) {
    const scene = new Scene();
    using _place = scene.queue.reserve(VM, { kind: "capture", origin: "user" }, { keep: true });
    const holder = isLocked ? await scene.send("change", "user") : undefined;
    const signal = AbortSignal.abort(new VirtxError("cancelled", "it was interrupted"));
    const capture = await scene.send("capture", "schedule", { signal });
    await holder?.end();
    assert.equal(capture.error?.code, "cancelled");
  }
});

Deno.test("a merge that waits for a reader holds up no backup", async () => {
  const scene = new Scene();
  using _reader = scene.queue.hold(VM, { kind: "reader", origin: "user", snapshot: "a" });
  using _place = scene.queue.reserve(VM, { kind: "merge", origin: "user" });
  assert.equal(scene.queue.blockerOf(VM, { kind: "merge", origin: "user", snapshot: "b" }), undefined);
  assert.equal((await scene.send("backup", "schedule")).state, "running");
});

Deno.test("waitingWork lists operations and reservations, the next first", async () => {
  const scene = new Scene();
  await scene.send("backup", "schedule");
  using _place = scene.queue.reserve(VM, { kind: "snapshot", origin: "schedule" });
  await scene.send("recovery", "schedule");
  await scene.pass(5_000);
  await scene.send("disk-change", "user", { what: 'delete VM "web1"', waitsIfBusy: true });
  assert.deepEqual(scene.queue.waitingWork(VM, 100_000), [
    { what: 'delete VM "web1"', scheduled: false, since: 100_000, waitsfor: "a backup" },
    { what: "a snapshot", scheduled: true, since: 95_000, waitsfor: "a backup" },
  ]);
});

Deno.test("observed work blocks until it ends", async () => {
  const scene = new Scene();
  const ending = Promise.withResolvers<void>();
  const streams = new Map([[VM, { ended: ending.promise }]]);
  scene.queue.observe("stream", (vm) => streams.get(vm));
  const scheduled = await scene.send("backup", "schedule");
  const requested = await scene.send("backup", "user");
  assert.equal(scheduled.waitsFor, "the background copy of its disks");
  assert.deepEqual([requested.error?.code, requested.error?.retryAfterS], ["vm_busy", 30]);
  streams.clear();
  ending.resolve();
  await scene.pass(0);
  assert.equal(scheduled.state, "running");
});

Deno.test("a forced power-off fails the work on the guest, marks a backup's error, and spares a deletion", async () => {
  const scene = new Scene();
  const backup = await scene.send("backup", "schedule");
  const pause = await scene.send("change", "user", { what: "pause it", onGuest: true });
  const boot = await scene.send("change", "user", { what: "boot it", onGuest: true });
  const deletion = await scene.send("disk-change", "user", { waitsIfBusy: true });
  scene.queue.cutOff(VM, Promise.resolve());
  await pause.end(new Error("Unable to read from monitor"));
  await backup.end(new VirtxError("refused", "the guest has ended"));
  assert.deepEqual([boot.error?.kind, boot.running], ["conflict", undefined]);
  assert.equal(boot.error?.message, "Cannot boot it: it was powered off by force meanwhile");
  assert.equal(pause.error?.message, "Cannot pause it: it was powered off by force meanwhile");
  assert.deepEqual([backup.error?.code, backup.error?.message], ["refused", "the guest has ended"]);
  assert.ok(busyCause(VirtxError.wrap(backup.error, "Cannot back up")) instanceof WorkInterrupted);
  assert.equal(deletion.state, "running");
});

Deno.test("a forced power-off interrupts scheduled work that runs or begins during it, but no later work", async () => {
  const scene = new Scene();
  const gone = new VirtxError("refused", "domain is not running");
  const powerOff = Promise.withResolvers<void>();
  using _kill = scene.queue.hold(VM, { kind: "kill", origin: "user" });
  const cycle = await scene.send("replication", "schedule");
  scene.queue.cutOff(VM, powerOff.promise);
  const capture = await scene.send("capture", "schedule");
  powerOff.resolve();
  await capture.end(gone);
  await cycle.end(gone);
  const later = await scene.send("snapshot", "schedule");
  await later.end(gone);
  const isInterrupted = [cycle, capture, later].map(({ error }) =>
    busyCause(error) instanceof WorkInterrupted
  );
  assert.deepEqual(isInterrupted, [true, true, false]);
});

Deno.test("a power-off that fails has no part in how other work ends", async () => {
  const scene = new Scene();
  const unreachable = new VirtxError("unavailable", "libvirt is unreachable");
  const pause = await scene.send("change", "user", { onGuest: true });
  const resume = await scene.send("change", "user", { onGuest: true });
  scene.queue.cutOff(VM, Promise.reject(unreachable));
  await pause.end(unreachable);
  assert.equal(pause.error, unreachable);
  assert.equal(resume.state, "running");
});

Deno.test("closing the queue ends the long waits, and lets cleanups run", async () => {
  const scene = new Scene();
  await scene.send("backup", "schedule");
  const holder = await scene.send("change", "user");
  const scheduled = await scene.send("change", "schedule");
  const waiting = await scene.send("snapshot", "user", { waitsIfBusy: true });
  const cleanup = await scene.send("cleanup", "system");
  using place = scene.queue.reserve(VM, { kind: "backup", origin: "schedule" });
  scene.queue.close(new VirtxError("shutting_down", "virtxd is stopping"));
  await place.ready;
  await holder.end();
  assert.deepEqual([scheduled.error?.code, waiting.error?.code], ["shutting_down", "shutting_down"]);
  assert.equal(cleanup.state, "running");
});
