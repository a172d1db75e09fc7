// SPDX-License-Identifier: GPL-2.0-or-later
/** The soak's own judges, which would let any product pass if they were wrong. */
import assert from "node:assert/strict";
import { lastWriteOf } from "../soak/support/clock_guest.ts";
import { WriteHistory } from "../soak/support/copies.ts";
import { DueRuns } from "../soak/support/due_runs.ts";
import { Journal } from "../soak/support/journal.ts";

const timeOf = (number: number) => 2_000 * number;

/** The slots of a disk after so many writes. */
function diskAfter(count: number) {
  const slots = Array.from({ length: 256 }, () => ({ number: 0, time: 0 }));
  for (let number = 1; number <= count; number++) slots[number % 256] = { number, time: timeOf(number) };
  return slots;
}

Deno.test("lastWriteOf accepts the disk of any instant", () => {
  for (let count = 0; count < 600; count++) assert.equal(lastWriteOf(diskAfter(count)).number, count);
});

Deno.test("lastWriteOf refuses a disk with a lost write, or with one from a later instant", () => {
  assert.throws(() => lastWriteOf(diskAfter(100).with(7, { number: 0, time: 0 })), /0 instead of 7/);
  assert.throws(() => lastWriteOf(diskAfter(300).with(7, { number: 7, time: 0 })), /7 instead of 263/);
  assert.throws(() => lastWriteOf(diskAfter(300).with(46, { number: 302, time: 0 })), /45 instead of 301/);
  assert.throws(() => lastWriteOf([]), /0 of 256/);
});

Deno.test("WriteHistory finds a copy that is of another time than it states, or of another guest", () => {
  const history = new WriteHistory();
  history.add(diskAfter(200));
  const last = lastWriteOf(diskAfter(100));
  assert.equal(history.mismatch(last, timeOf(101)), undefined);
  assert.equal(history.mismatch(last, timeOf(50)), "it has a write from 100 s after its time");
  assert.equal(history.mismatch(last, timeOf(152)), "it lacks a write from 100 s before its time");
  assert.throws(() => history.add([{ number: 5, time: 1 }]), /write 5/);
});

/** The violations of an activity that is due each minute and may be a minute late, polled every 10 s. */
function lateRuns(seconds: number, { runsEvery = Infinity, stalledShare = 0, isOutage = false }) {
  const journal = new Journal(() => {});
  const began = Date.now();
  let elapsedMs = 0;
  if (isOutage) journal.excuse({ isOutage, codes: [] });
  const activity = {
    title: "the backup",
    runs: () => [began + elapsedMs - elapsedMs % (1_000 * runsEvery)],
    dueAfter: (lastRun: number) => lastRun + 60_000,
    graceMs: 60_000,
  };
  const dueRuns = new DueRuns([activity], journal, began, () => stalledShare * elapsedMs);
  const nothing = { backups: [], vaultBackups: [], snapshots: [], replicas: [], operations: [] };
  for (; elapsedMs <= 1_000 * seconds; elapsedMs += 10_000) {
    dueRuns.check({ ...nothing, time: began + elapsedMs });
  }
  return journal.violations.length;
}

Deno.test("DueRuns reports each late run once", () => {
  assert.equal(lateRuns(600, { runsEvery: 120 }), 0);
  assert.equal(lateRuns(600, { runsEvery: 200 }), 3);
  assert.equal(lateRuns(600, {}), 1);
});

Deno.test("DueRuns excuses an outage, and up to three quarters of the time without a CPU", () => {
  assert.equal(lateRuns(600, { isOutage: true }), 0);
  assert.equal(lateRuns(170, { stalledShare: 0.5 }), 0);
  assert.equal(lateRuns(200, { stalledShare: 0.5 }), 1);
  assert.equal(lateRuns(320, { stalledShare: 1 }), 1);
});
