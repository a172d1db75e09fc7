// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger as log } from "../../../../lib/diagnostics/log.ts";
import { writeFsFreeze } from "../../../../lib/domain_xml/fs_freeze.ts";
import { withMark } from "../../../../lib/domain_xml/marks.ts";
import { XmlDocument } from "../../../../lib/domain_xml/xml/document.ts";
import { Freezes } from "../../../../lib/vm/guest/freezes.ts";
import { Thaws } from "../../../../lib/vm/guest/thaws.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { SimulatedGuest } from "../../../support/simulated_guest.ts";
import { NOTHING_OWED as owed } from "../../../support/nothing_owed.ts";

const MINUTE = 60_000;

function scene(settings: Partial<SimulatedGuest> = {}) {
  const guest = Object.assign(new SimulatedGuest(), settings);
  const { hypervisor, time: timers } = guest;
  const health = new Health();
  const lock = { isHeld: false };
  const closing = new AbortController();
  const thaws = new Thaws({
    hypervisor,
    owed,
    work: { exclusively: (_uuid, _verb, task) => task({} as never) },
    queue: { isLocked: () => lock.isHeld },
    timers,
    health,
    log,
  });
  const freezes = new Freezes({ hypervisor, owed, thaws, stopSignals: () => [closing.signal], timers, log });
  const copy = (steps = 1) => {
    const control = new OperationHandle();
    const run: { control: OperationHandle; outcome?: string; at?: number } = { control };
    const task = () => {
      run.at = timers.now();
      return Promise.resolve(void guest.calls.push(guest.isPaused ? "copy paused" : "copy"));
    };
    freezes.whileStill("vm", steps, task, control)
      .then((outcome) => run.outcome = outcome, (error) => run.outcome = error.message);
    return run;
  };
  const problems = () => health.conditions.map(({ code }) => code);
  return { guest, thaws, lock, closing, copy, problems };
}

for (const freezeMs of [0, 45_000, 9 * MINUTE]) {
  Deno.test(`a freeze of ${freezeMs} ms is awaited, and thawed right after the copy`, async () => {
    const { guest, copy, problems } = scene({ freezeMs });
    const run = copy();
    await guest.pass(freezeMs + 1_500);
    assert.deepEqual([run.outcome, run.control.warning], ["frozen", undefined]);
    assert.ok((run.at ?? -1) >= freezeMs);
    assert.deepEqual([guest.calls, guest.mark, problems()], [["freeze", "copy", "thaw"], undefined, []]);
  });
}

Deno.test("a freeze times out after ten minutes, and is a problem until the agent answers", async () => {
  const { guest, copy, problems } = scene({ freezeMs: 30 * MINUTE });
  const run = copy();
  await guest.pass(10 * MINUTE - 1_000);
  assert.equal(run.outcome, undefined);
  await guest.pass(20 * MINUTE);
  assert.equal(run.outcome, "crash");
  assert.match(run.control.warning ?? "", /may be frozen.*crash-consistent.*within 10 minutes/);
  assert.deepEqual([guest.isFrozen, problems()], [true, ["guest_frozen"]]);
  await guest.pass(2_500);
  assert.deepEqual([guest.isFrozen, guest.mark, problems()], [false, undefined, []]);
});

Deno.test("a cancelled freeze copies nothing, and is thawed although the VM is locked", async () => {
  const { guest, lock, copy, problems } = scene({ freezeMs: MINUTE });
  lock.isHeld = true;
  const run = copy();
  await guest.pass(10_000);
  run.control.cancel();
  await guest.pass(6_000);
  assert.equal(run.outcome, "it was cancelled");
  await guest.pass(MINUTE - 16_000 + 1_500);
  assert.deepEqual([guest.isFrozen, guest.mark, problems()], [false, "yes", []]);
  await guest.pass(MINUTE);
  lock.isHeld = false;
  await guest.pass(1_500);
  assert.deepEqual([guest.calls, guest.mark], [["freeze", "thaw"], undefined]);
});

Deno.test("a copy after a cancelled one waits for that freeze, ends it, and makes its own", async () => {
  const { guest, copy, problems } = scene({ freezeMs: MINUTE });
  const first = copy();
  await guest.pass(10_000);
  first.control.cancel();
  await guest.pass(30_000);
  guest.freezeMs = 0;
  const second = copy();
  await guest.pass(25_000);
  assert.deepEqual([second.outcome, guest.mark, problems()], ["frozen", undefined, []]);
  assert.deepEqual(guest.calls, ["freeze", "thaw", "freeze", "copy", "thaw"]);
});

Deno.test("the wait for a freeze ends when the daemon stops, and keeps the mark", async () => {
  const { guest, closing, copy } = scene({ freezeMs: 5 * MINUTE });
  const run = copy();
  await guest.pass(10_000);
  closing.abort(new Error("virtxd is stopping"));
  await guest.pass(6_000);
  assert.deepEqual([run.outcome, guest.mark], ["virtxd is stopping", "yes"]);
});

Deno.test("the wait for a freeze outlasts a pause, and ends with the guest", async () => {
  const { guest, copy } = scene({ freezeMs: 5 * MINUTE });
  const run = copy();
  await guest.pass(10_000);
  guest.isPaused = true;
  await guest.pass(MINUTE);
  assert.equal(run.outcome, undefined);
  guest.isActive = false;
  await guest.pass(2_000);
  assert.deepEqual(
    [run.outcome, guest.calls, guest.mark],
    ["it has stopped meanwhile", ["freeze"], undefined],
  );
});

for (
  const [name, settings, warning, calls] of [
    ["fails late", { freezeMs: MINUTE, fault: "fails" }, /could not freeze/, ["freeze", "copy", "thaw"]],
    ["expires early", { fault: "expires" }, /couldn't hold writes/, ["freeze", "copy", "thaw", "thaw"]],
    ["another tool holds", { isFrozen: true }, /frozen state/, ["freeze", "copy"]],
    ["a hung agent never gets", { busyUntil: Infinity }, /does not answer/, ["copy"]],
  ] as const
) {
  Deno.test(`a freeze that ${name} is reported as crash-consistent`, async () => {
    const { guest, copy, problems } = scene(settings);
    const run = copy();
    await guest.pass(MINUTE + 2_000);
    assert.deepEqual([run.outcome, guest.calls, guest.mark, problems()], ["crash", calls, undefined, []]);
    assert.match(run.control.warning ?? "", warning);
  });
}

Deno.test("a VM that has opted out is only paused, without a warning", async () => {
  const { guest, copy } = scene();
  const document = XmlDocument.parse(guest.xml, "domain");
  writeFsFreeze(document.root, false);
  guest.xml = document.print();
  const run = copy(2);
  await guest.pass(500);
  assert.deepEqual([run.outcome, run.control.warning, guest.calls], ["crash", undefined, ["copy paused"]]);
});

Deno.test("a guest that a crash of 0.6.0 has left paused and frozen is resumed and thawed", async () => {
  const { guest, thaws } = scene({ isPaused: true, isFrozen: true });
  guest.xml = withMark(guest.xml, "frozen", "paused");
  await thaws.follow("vm");
  assert.deepEqual([guest.isPaused, guest.isFrozen, guest.mark], [false, false, undefined]);
});

Deno.test("a frozen guest whose agent has died is a problem until it stops", async () => {
  const { guest, thaws, problems } = scene({ hasAgent: false, isFrozen: true });
  guest.xml = withMark(guest.xml, "frozen", "yes");
  await Promise.all([thaws.follow("vm"), guest.pass(MINUTE)]);
  assert.deepEqual(problems(), ["guest_frozen"]);
  guest.isActive = false;
  await guest.pass(7_000);
  assert.deepEqual([problems(), guest.mark], [[], undefined]);
});
