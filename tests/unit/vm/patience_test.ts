// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delay } from "../../../lib/std/delay.ts";
import { KeyedMutex } from "../../../lib/std/mutex.ts";
import { BackupRuns } from "../../../lib/vm/local/backup_runs.ts";
import { onBehalfOf, retryWhenFree } from "../../../lib/vm/local/patience.ts";
import { VmTurns } from "../../../lib/vm/local/turns.ts";
import { OperationHandle } from "../../../lib/vm/operations/operation_handle.ts";

const BUSY = { code: "vm_busy" };

function request<T>(
  waitsIfBusy: boolean,
  task: () => Promise<T>,
): { handle: OperationHandle; done: Promise<T> } {
  const handle = new OperationHandle();
  return { handle, done: handle.carryOut(() => onBehalfOf({ waitsIfBusy }, () => retryWhenFree(task))) };
}

Deno.test("only requests that ask for it wait for a backup, with its progress, until they are cancelled", async () => {
  const runs = new BackupRuns();
  const copy = Promise.withResolvers<void>();
  const backup = request(false, () => runs.run("vm", 0, () => copy.promise));
  backup.handle.follow(() => ({ done: 1, total: 4, rate: 0, timeleft: 0 }));
  const events: string[] = [];
  const check = (): void => runs.requireNone("vm", "back up");
  const backUp = async (): Promise<void> => {
    check();
    await runs.run("vm", 0, async () => {
      events.push("begin");
      await delay(0);
      events.push("end");
    });
  };
  await assert.rejects(request(false, backUp).done, { ...BUSY, retryAfterS: 30 });
  await assert.rejects(onBehalfOf({ waitsIfBusy: false, isDryRun: true }, check), BUSY);
  await onBehalfOf({ waitsIfBusy: true, isDryRun: true }, check);

  const waiting = [request(true, backUp), request(true, backUp)];
  const cancelled = request(true, backUp);
  await delay(0);
  assert.equal((await cancelled.handle.progress())?.waitsfor, "a backup (25 %)");
  cancelled.handle.cancel();
  await assert.rejects(cancelled.done, { code: "cancelled" });
  assert.equal(events.length, 0);
  copy.resolve();
  await Promise.all([backup, ...waiting].map(({ done }) => done));
  assert.deepEqual(events, ["begin", "end", "begin", "end"]);
});

Deno.test("a patient request outwaits background work that has the VM's lock, but not another request", async () => {
  const turns = new VmTurns(new KeyedMutex(), 1);
  const end = Promise.withResolvers<void>();
  const hold = (vm: string): Promise<void> => turns.run(vm, () => end.promise, { what: "snapshot" });
  const holders = [hold("scheduled"), request(false, () => hold("requested")).done];
  await delay(0);
  const patient = request(true, () => hold("scheduled"));
  await assert.rejects(request(false, () => hold("scheduled")).done, BUSY);
  await assert.rejects(request(true, () => hold("requested")).done, BUSY);
  assert.equal((await patient.handle.progress())?.waitsfor, "another operation (snapshot)");
  end.resolve();
  await Promise.all([...holders, patient.done]);
});
