// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import type { LocalDomain } from "../../../../lib/host/monitor.ts";
import { LifecycleEvent } from "../../../../lib/libvirt/bindings/constants.ts";
import type { DomainEvent } from "../../../../lib/libvirt/bindings/events.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { GuestClocks } from "../../../../lib/vm/guest/guest_clocks.ts";
import { SimulatedGuest } from "../../../support/simulated_guest.ts";

/** libvirt's detail for a start or a resume by a migration. */
const MIGRATED = 1;

function scene() {
  const guest = new SimulatedGuest();
  const counts = { reads: 0, corrections: 0 };
  let hear = (_event: DomainEvent) => {};
  new GuestClocks({
    hypervisor: {
      liveXml: () => (counts.reads++, guest.hypervisor.liveXml()),
      agents: {
        advanceClock: () =>
          guest.isFrozen
            ? Promise.reject(new VirtxError("refused", "frozen"))
            : Promise.resolve(++counts.corrections),
      },
    },
    monitor: {
      onEvent: (listener) => (hear = listener, new DisposableStack()),
      domain: () => ({}) as LocalDomain,
    },
    clock: () => 0,
    timers: guest.time,
    log: silentLogger,
  });
  const emit = (name: keyof typeof LifecycleEvent, detail = 0) =>
    hear({
      kind: "lifecycle",
      uuid: "vm",
      name: "vm",
      event: LifecycleEvent[name],
      detail,
      at: 0,
      moment: guest.time.now(),
    });
  const pause = async (ms: number) => {
    emit("suspended");
    await guest.pass(ms);
    emit("resumed");
    await guest.pass(1_000);
  };
  return { guest, counts, emit, pause };
}

Deno.test("a guest's clock is corrected after a pause, and after short ones once they add up", async () => {
  const { counts, pause } = scene();
  await pause(42_000);
  const corrections = [counts.corrections];
  for (let pauses = 0; pauses < 4; pauses++) {
    await pause(400);
    corrections.push(counts.corrections);
  }
  assert.deepEqual(corrections, [1, 1, 1, 2, 2]);
});

Deno.test("a pause from before the daemon's start counts as long", async () => {
  const { guest, counts, emit } = scene();
  emit("resumed");
  await guest.pass(1_000);
  assert.equal(counts.corrections, 1);
});

Deno.test("a boot costs no call, and a resume without an agent only one", async () => {
  const { guest, counts, emit, pause } = scene();
  guest.hasAgent = false;
  emit("resumed");
  emit("started");
  await guest.pass(60_000);
  assert.equal(counts.reads, 0);
  await pause(5_000);
  await guest.pass(60_000);
  assert.deepEqual(counts, { reads: 1, corrections: 0 });
});

Deno.test("the agent of a guest that has arrived may connect a moment later", async () => {
  const { guest, counts, emit } = scene();
  guest.hasAgent = false;
  emit("started", MIGRATED);
  emit("resumed", MIGRATED);
  await guest.pass(1_000);
  guest.hasAgent = true;
  await guest.pass(5_000);
  assert.equal(counts.corrections, 1);
});

Deno.test("a frozen guest's clock is corrected after the thaw, also if a short pause comes between", async () => {
  const { guest, counts, pause } = scene();
  guest.isFrozen = true;
  await pause(5_000);
  await pause(100);
  guest.isFrozen = false;
  await guest.pass(60_000);
  assert.equal(counts.corrections, 1);
});
