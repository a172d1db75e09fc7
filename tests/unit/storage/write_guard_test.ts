// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../lib/model/error.ts";
import { delay } from "../../../lib/std/delay.ts";
import { notify } from "../../../lib/std/notices.ts";
import { directoryOf, MANIFEST } from "../../../lib/storage/backups/layout.ts";
import { WriteGuard } from "../../../lib/storage/backups/write_guard.ts";
import { DISOWN_MS, unlessDisowned } from "../../../lib/vm/queue/disowning.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const PLACE = { pool: "/vms", vm: numberedUuid(1), name: "20260101-000000" };
const PERIOD_MS = 4;
const CANCELLED = new VirtxError("cancelled", "it was cancelled in favour of a start");

/** Its pool answers reads. @param pendingMs how long a write to it has been unfinished */
function guardOf(pendingMs: number): WriteGuard {
  return new WriteGuard({
    isHung: () => Promise.resolve(false),
    writeProbes: {
      probe: () => ({ ended: Promise.resolve() }),
      stateOf: () => ({ pendingMs, fault: undefined, wasWritable: true }),
    },
  });
}

/** Takes more steps than a task may be idle for. */
async function longTask(signal: AbortSignal, isAdvancing: boolean): Promise<string> {
  for (let step = 0; step < 400 && !signal.aborted; step++) {
    await delay(1);
    if (isAdvancing) notify(signal, { hasAdvanced: true });
  }
  return "done";
}

Deno.test("WriteGuard abandons a task only if it makes no progress and its pool takes no writes", async () => {
  const run = (pendingMs: number, isAdvancing: boolean): Promise<string> =>
    guardOf(pendingMs).run(PLACE, (signal) => longTask(signal, isAdvancing), undefined, PERIOD_MS);
  await assert.rejects(run(Infinity, false), /pool .vms has stopped taking writes/);
  assert.deepEqual(await Promise.all([run(Infinity, true), run(0, false)]), ["done", "done"]);
});

Deno.test("WriteGuard lets an urgent caller go, and keeps others from the files until the task ends", async () => {
  const guard = guardOf(0);
  const stuck = Promise.withResolvers<void>();
  const signal = AbortSignal.abort(CANCELLED);
  const abandoned = guard.withUrgency(
    () => true,
    () => guard.run(PLACE, () => stuck.promise, signal, PERIOD_MS),
  );
  await assert.rejects(abandoned, CANCELLED);
  const order: string[] = [];
  const next = guard.run(PLACE, () => Promise.resolve(order.push("same backup")));
  await guard.run({ ...PLACE, name: "20260101-000001" }, () => Promise.resolve(order.push("other backup")));
  assert.deepEqual([order, guard.isUnsettled(PLACE)], [["other backup"], true]);
  stuck.resolve();
  await next;
  assert.deepEqual([order, guard.isUnsettled(PLACE)], [["other backup", "same backup"], false]);
});

Deno.test("a manifest is not published once its backup is cancelled or discarded", async () => {
  await using shared = await SharedStorage.create();
  const store = await shared.storage().backups();
  const { files } = store.tree;
  const write = files.write.bind(files);
  const publish = async (afterWrite: (cancel: AbortController) => unknown): Promise<void> => {
    const cancel = new AbortController();
    await store.directory(PLACE).make();
    files.write = (...args) => write(...args).then(async () => void await afterWrite(cancel));
    await store.directory(PLACE).publish(MANIFEST, new Uint8Array(1), 0o600, cancel.signal);
  };
  await assert.rejects(publish((cancel) => cancel.abort(CANCELLED)), CANCELLED);
  assert.deepEqual(await files.names(store.tree.at(directoryOf(PLACE))), []);
  await assert.rejects(publish(() => store.discard(PLACE)));
  assert.equal(await store.read(PLACE), undefined);
  await publish(() => {});
  await store.discard(PLACE);
  assert.deepEqual(await files.names(store.tree.at(directoryOf(PLACE))), [MANIFEST]);
});

Deno.test("unlessDisowned waits for a copy without a limit, until it has been told to end", async () => {
  const time = new VirtualTime();
  const interrupt = new AbortController();
  let error: Error | undefined;
  const waiting = unlessDisowned(new Promise(() => {}), interrupt.signal, "Cannot clone it", time)
    .catch((thrown) => error = thrown);
  await time.pass(3_600_000);
  interrupt.abort(CANCELLED);
  await time.pass(DISOWN_MS - 1);
  assert.ok(!error);
  await time.pass(1);
  assert.match(String(await waiting), /Cannot clone it: it was cancelled in favour of a start/);
});
