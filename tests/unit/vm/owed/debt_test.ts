// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { type Debt, judgeDebt, type Verdict, type VmFacts } from "../../../../lib/vm/owed/debt.ts";
import { DebtFile } from "../../../../lib/vm/owed/debt_file.ts";
import { TempDir } from "../../../support/temp_dir.ts";

const HOUR = 3_600_000;
const NOW = 100 * HOUR;
const { poweroff, crashed, running, paused, startup, terminating } = Runstate;

function here(runstate: Runstate, more = {}): VmFacts {
  return { place: "here", runstate, isRequested: false, isInMaintenance: false, ...more };
}

const ELSEWHERE = { place: "elsewhere", host: "b" } as const;
const ASKED = { guest: 7, outlivedAt: NOW - 1 };
const LONG_AGO = { guest: 7, outlivedAt: NOW - HOUR };
const REQUESTED = { isRequested: true };
const MAINTENANCE = { isInMaintenance: true };

const CASES: readonly (readonly [string, Partial<Debt>, VmFacts, Verdict])[] = [
  ["is off", {}, here(poweroff), "repay"],
  ["has crashed", {}, here(crashed), "repay"],
  ["was started by somebody", {}, here(running), "forget"],
  ["was started and paused by somebody", {}, here(paused), "forget"],
  ["has another guest", { guest: 7 }, here(running, { guest: 8 }), "forget"],
  ["is loaded, but has not run", {}, here(startup), "unready"],
  ["may still shut down", ASKED, here(running, { guest: 7 }), "watch"],
  ["has ignored the request for an hour", LONG_AGO, here(running, { guest: 7 }), "forget"],
  ["is ending after an hour", LONG_AGO, here(terminating, { guest: 7 }), "watch"],
  ["hangs after a forced stop", { ...LONG_AGO, isForced: true }, here(running, { guest: 7 }), "watch"],
  ["has shut down late", LONG_AGO, here(poweroff), "repay"],
  ["was only asked, and then destroyed", ASKED, here(poweroff, REQUESTED), "forget"],
  ["has obeyed a forced stop late", { ...ASKED, isForced: true }, here(poweroff, REQUESTED), "repay"],
  ["is on a host in maintenance", {}, here(poweroff, MAINTENANCE), "maintenance"],
  ["may stay off for a drain", { mayStayOff: true }, here(poweroff, MAINTENANCE), "wait"],
  ["may not stay off for a drain", { mayStayOff: false }, here(poweroff, MAINTENANCE), "repay"],
  ["has outlasted the maintenance", { mayStayOff: true }, here(poweroff), "repay"],
  ["is migrating", {}, { place: "migrating" }, "wait"],
  ["was moved by a drain", { isMoving: true }, ELSEWHERE, "repay"],
  ["was moved or taken over by somebody", {}, ELSEWHERE, "forget"],
  ["was deleted", { isMoving: true }, { place: "gone" }, "forget"],
  ["is still paused", { action: "resume" }, here(paused, REQUESTED), "repay"],
  ["was paused, and has an I/O error", { action: "resume" }, here(paused), "forget"],
  ["was paused, and was killed", { action: "resume" }, here(poweroff, REQUESTED), "forget"],
];

for (const [state, debt, vm, verdict] of CASES) {
  Deno.test(`judgeDebt says ${verdict} for a VM that ${state}`, () => {
    assert.equal(judgeDebt({ action: "start", job: "a job", ...debt }, vm, NOW), verdict);
  });
}

Deno.test("DebtFile keeps the debts that it can read of a damaged or later file", async () => {
  await using directory = await TempDir.create();
  const path = directory.at("owed.json");
  const file = new DebtFile(path, silentLogger);
  const debt = { vm: "a", action: "start", job: "a drain" } as const;
  assert.deepEqual([await file.read(), await file.write([debt]), await file.read()], [[], true, [debt]]);
  await Deno.writeTextFile(path, JSON.stringify([{ ...debt, action: "wake" }, null, { ...debt, more: 1 }]));
  assert.deepEqual(await file.read(), [debt]);
  await Deno.writeTextFile(path, "[{");
  assert.deepEqual(await file.read(), []);
  assert.equal(await new DebtFile(`${path}/below`, silentLogger).write([debt]), false);
});
