// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delay } from "../../../../lib/std/delay.ts";
import { systemTimers } from "../../../../lib/std/timers.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { VmQueue } from "../../../../lib/vm/queue/queue.ts";
import { asSchedule, onBehalfOf } from "../../../../lib/vm/queue/requester.ts";
import { requestFor, retryWhenFree } from "../../../../lib/vm/queue/waiting.ts";

const BUSY = { code: "vm_busy" };

function request<T>(waitsIfBusy: boolean, task: () => Promise<T>) {
  const handle = new OperationHandle();
  return { handle, done: handle.carryOut(() => onBehalfOf({ waitsIfBusy }, () => retryWhenFree(task))) };
}

Deno.test("only requests that ask for it wait for a backup, with its progress, until they are cancelled", async () => {
  const queue = new VmQueue({ timers: systemTimers });
  const copy = Promise.withResolvers<void>();
  const backup = request(false, () => queue.run("vm", requestFor({ kind: "backup" }), () => copy.promise));
  backup.handle.follow(() => ({ done: 1, total: 4, rate: 0, timeleft: 0 }));
  const events: string[] = [];
  const check = () => queue.require("vm", requestFor({ kind: "backup" }), "Cannot back up");
  const backUp = () =>
    queue.run("vm", requestFor({ kind: "backup" }), async () => {
      events.push("begin");
      await delay(0);
      events.push("end");
    });
  await assert.rejects(request(false, backUp).done, { ...BUSY, retryAfterS: 30 });
  await assert.rejects(onBehalfOf({ waitsIfBusy: false, isDryRun: true }, check), BUSY);
  await onBehalfOf({ waitsIfBusy: true, isDryRun: true }, check);

  const waiting = [request(true, backUp), request(true, backUp)];
  const cancelled = request(true, backUp);
  await delay(0);
  assert.equal((await cancelled.handle.progress())?.waitsfor, "a backup (25 %)");
  cancelled.handle.cancel();
  await assert.rejects(cancelled.done, { code: "cancelled" });
  assert.equal(await cancelled.handle.progress(), undefined);
  assert.equal(events.length, 0);
  copy.resolve();
  await Promise.all([backup, ...waiting].map(({ done }) => done));
  assert.deepEqual(events, ["begin", "end", "begin", "end"]);
});

Deno.test("retryWhenFree repeats a request before the scheduled work that has waited longer", async () => {
  const queue = new VmQueue({ timers: systemTimers });
  const events: string[] = [];
  const scheduled = (kind: "backup" | "capture") =>
    queue.run("vm", { kind, origin: "schedule" }, () => Promise.resolve(events.push(kind)));
  const backup = queue.hold("vm", { kind: "backup", origin: "schedule" });
  const others = [scheduled("backup"), scheduled("capture")];
  const update = request(true, () =>
    queue.run("vm", requestFor({ kind: "change" }), () => {
      queue.require("vm", requestFor({ kind: "disk-change" }), "Cannot update");
      return Promise.resolve(events.push("update"));
    }));
  await delay(0);
  assert.deepEqual([(await update.handle.progress())?.waitsfor, queue.isLocked("vm")], ["a backup", false]);
  backup[Symbol.dispose]();
  await Promise.all([update.done, ...others]);
  assert.deepEqual(events, ["update", "capture", "backup"]);
});

Deno.test("requestFor takes the origin from the caller, but never counts a start or a resume as a schedule's", async () => {
  const originsNow = () =>
    [{ kind: "snapshot" } as const, { kind: "start" } as const, { kind: "change", onGuest: true } as const]
      .map((options) => requestFor(options).origin).join(" ");
  const job = Object.assign(new OperationHandle(), { isScheduled: true });
  assert.equal(originsNow(), "system system system");
  assert.equal(await onBehalfOf({ waitsIfBusy: false }, originsNow), "user user user");
  assert.equal(job.carryOut(originsNow), "schedule system system");
  assert.equal(await asSchedule(originsNow), "schedule system system");
});
