// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { IoErrors } from "../../../lib/host/io_errors.ts";
import { isPausedByIoError, tellsIoError } from "../../../lib/host/runstate.ts";
import { DomainState, LifecycleEvent } from "../../../lib/libvirt/bindings/constants.ts";
import type { DiskError } from "../../../lib/libvirt/bindings/domain.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import { type LogLine, recordingLogger } from "../../support/api_fixture.ts";

/** The errors that libvirt tells of each guest. */
function fixture(failed: (uuid: string) => Promise<readonly DiskError[]>) {
  const lines: LogLine[] = [];
  const health = new Health();
  const errors = new IoErrors({ health, failed, clock: () => 7, log: recordingLogger(lines) });
  return { errors, lines, reasons: () => health.conditions.map(({ reason }) => reason) };
}

Deno.test("guests that were paused by an I/O error are told of until they go on", async () => {
  const { errors, lines, reasons } = fixture(() => Promise.resolve([]));
  for (let times = 0; times < 2; times++) errors.note("1", "web", true);
  assert.deepEqual(reasons(), ['VM "web" paused by an I/O error: check the storage']);
  assert.deepEqual([...errors.pauses.keys()], ["1"]);
  for (let vm = 2; vm <= 7; vm++) errors.note(String(vm), `vm${vm}`, true);
  assert.match(reasons().join(), /^VMs "web", "vm2", "vm3", "vm4", "vm5" and 2 more paused by/);
  for (let vm = 1; vm <= 7; vm++) errors.note(String(vm), "x", false);
  assert.deepEqual([reasons(), errors.pauses.size], [[], 0]);
  await settled();
  assert.deepEqual(lines.map(({ level }) => level), [...Array(7).fill("error"), ...Array(7).fill("info")]);
});

Deno.test("which disk has failed is known when libvirt has told, and until then that one has", async () => {
  const told = Promise.withResolvers<readonly DiskError[]>();
  const { errors, lines } = fixture((uuid) =>
    uuid === "1" ? told.promise : Promise.reject(new Deno.errors.TimedOut())
  );
  errors.note("1", "web", true);
  errors.note("2", "db", true);
  await settled();
  const untold = "a disk is full, or cannot be read or written";
  assert.deepEqual(
    [errors.pauses.get("1"), errors.pauses.get("2")?.why],
    [{ name: "web", why: untold, since: 7 }, untold],
  );
  assert.equal(lines.filter(({ level }) => level === "error").length, 0);
  told.resolve([{ disk: "/vms/ds/a.raw", isFull: true }, { disk: "sdb", isFull: false }]);
  await settled();
  const why = "no space is left for /vms/ds/a.raw; sdb cannot be read or written";
  assert.equal(errors.pauses.get("1")?.why, why);
  assert.deepEqual(lines.flatMap(({ level, fields }) => level === "error" ? [fields.why] : []), [
    why,
    untold,
  ]);
});

Deno.test("the failed disk is asked for at each sample until libvirt tells it, one call at a time", async () => {
  let asked = 0;
  const { errors } = fixture(() =>
    ++asked === 1
      ? Promise.reject(new Deno.errors.TimedOut())
      : Promise.resolve(asked === 2 ? [] : [{ disk: "vda", isFull: true }])
  );
  for (const calls of [1, 2, 3, 3]) {
    errors.note("1", "web", true);
    errors.note("1", "web", true);
    await settled();
    assert.equal(asked, calls);
  }
  assert.equal(errors.pauses.get("1")?.why, "no space is left for vda");
});

Deno.test("what libvirt tells after a guest goes on is not shown of it", async () => {
  const told = Promise.withResolvers<readonly DiskError[]>();
  const { errors } = fixture(() => told.promise);
  errors.note("1", "web", true);
  errors.note("1", "web", false);
  told.resolve([{ disk: "vda", isFull: true }]);
  await settled();
  assert.equal(errors.pauses.size, 0);
});

Deno.test("a pause keeps its beginning over a resume that does not help, and over a restart of virtxd", async () => {
  let now = 1, stored: ReadonlyMap<string, number> = new Map([["gone", 0]]);
  const times = {
    read: () => Promise.resolve(stored),
    write: (all: typeof stored) => Promise.resolve(void (stored = all)),
  };
  const open = () =>
    new IoErrors({
      health: new Health(),
      failed: () => Promise.resolve([]),
      clock: () => now++,
      log: recordingLogger([]),
    });
  const first = open();
  await first.remember(times);
  for (const paused of [true, false, true]) first.note("1", "web", paused);
  await settled();
  assert.deepEqual([...stored], [["1", 1]]);
  const second = open();
  second.note("1", "web", true);
  await second.remember(times);
  assert.equal(second.pauses.get("1")?.since, 1);
  second.note("1", "web", false);
  second.forget("1");
  second.note("1", "web", true);
  assert.equal(second.pauses.get("1")?.since, now - 1);
});

/** Lets all promises settle that wait for nothing else. */
function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

Deno.test("only a pause by QEMU for an I/O error counts as one", () => {
  const { paused, running, shutoff } = DomainState;
  // virDomainPausedReason: 1 user, 5 I/O error, 6 watchdog
  assert.deepEqual([1, 5, 6].map((reason) => isPausedByIoError(paused, reason)), [false, true, false]);
  for (const state of [running, shutoff]) assert.equal(isPausedByIoError(state, 5), false);
  // virDomainEventSuspendedDetailType: 0 paused, 2 I/O error, 3 watchdog
  const { suspended, resumed } = LifecycleEvent;
  assert.deepEqual([0, 2, 3].map((detail) => tellsIoError(suspended, detail)), [false, true, false]);
  assert.equal(tellsIoError(resumed, 2), false);
});
