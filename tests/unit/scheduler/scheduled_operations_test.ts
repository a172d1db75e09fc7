// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import type { HostMonitor } from "../../../lib/host/monitor.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { type ErrorCode, VirtxError } from "../../../lib/model/error.ts";
import { setbackOf } from "../../../lib/scheduler/jobs/retries.ts";
import { scheduledOperations } from "../../../lib/scheduler/jobs/scheduled_operations.ts";
import { delay } from "../../../lib/std/delay.ts";
import { Operations } from "../../../lib/vm/operations/operations.ts";

function scene() {
  const hostUuid = crypto.randomUUID();
  const operations = new Operations({ host: hostUuid, clock: Date.now, log: silentLogger });
  const vm: { runstate: Runstate | undefined } = { runstate: Runstate.running };
  const monitor = {
    domain: () => vm.runstate === undefined ? undefined : vm,
    refresh: () => Promise.resolve(),
  };
  const track = scheduledOperations({ hostUuid, operations, monitor: monitor as unknown as HostMonitor });
  return { operations, vm, track, latest: () => operations.list({ limit: 1 })[0] ?? assert.fail() };
}

Deno.test("a scheduled operation is only recorded as failed if it has met no other work", async () => {
  const cases: readonly (readonly [string, ErrorCode, Runstate | undefined, string, string])[] = [
    ["VmBackup", "vm_busy", Runstate.running, "busy", "cancelled"],
    ["VmBackup", "shutting_down", Runstate.running, "busy", "cancelled"],
    ["SnapshotDelete", "wrong_state", Runstate.migrating, "busy", "cancelled"],
    ["VmBackup", "no_such_vm", undefined, "busy", "cancelled"],
    ["BackupFold", "no_such_vm", undefined, "busy", "cancelled"],
    ["VmBackup", "refused", Runstate.poweroff, "busy", "cancelled"],
    ["VmBackup", "wrong_state", Runstate.running, "failed", "failed"],
    ["VmBackup", "no_space", Runstate.paused, "failed", "failed"],
    ["BackupTest", "conflict", Runstate.poweroff, "failed", "failed"],
  ];
  for (const [op, code, runstate, ...expected] of cases) {
    const { vm, track, latest } = scene();
    const setback = await track(op, "web", () => {
      vm.runstate = runstate;
      throw new VirtxError(code, "no");
    }).catch(setbackOf);
    assert.deepEqual([setback, latest().state], expected, `${op} ${code}`);
  }
});

Deno.test("a user's operation that meets other work is recorded as failed", async () => {
  const { operations, latest } = scene();
  const refused = () => Promise.reject(new VirtxError("vm_busy", "no"));
  await assert.rejects(operations.run({ id: "1", op: "VmBackup", vm: "web", by: "root" }, refused).done);
  assert.equal(latest().state, "failed");
});

Deno.test("a scheduled operation that a user cancels is told apart from one that is interrupted", async () => {
  const { operations, track, latest } = scene();
  const begun = Promise.withResolvers<void>();
  const setback = track("VmBackup", "web", ({ signal }) => {
    begun.resolve();
    return delay(60_000, signal);
  }).catch(setbackOf);
  await begun.promise;
  await operations.cancel(latest().id);
  assert.equal(await setback, "cancelled");
});
