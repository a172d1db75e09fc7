// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Connections } from "../../../lib/libvirt/calls/connections.ts";
import { Lane } from "../../../lib/libvirt/calls/lane.ts";
import { workingFor } from "../../../lib/std/notices.ts";
import { OperationHandle } from "../../../lib/vm/operations/operation_handle.ts";
import { until } from "../../../scripts/lab/until.ts";

Deno.test("an operation that waits in a lane says for what, until it has its turn", async () => {
  const connections = { take: () => ({}), give: () => {} } as unknown as Connections;
  await using lane = new Lane({ size: 1, tasks: "VM starts", connections });
  const [first, second, gate] = [new OperationHandle(), new OperationHandle(), Promise.withResolvers<void>()];
  const done = Promise.all([
    workingFor(first.signal, () => lane.use(() => gate.promise)),
    workingFor(second.signal, async () => {
      await Deno.stat("/");
      return await lane.use(() => second.progress());
    }),
  ]);
  const { waitsfor } = await until("the wait to be reported", () => second.progress(), 60_000);
  const ofFirst = await first.progress();
  gate.resolve();
  assert.deepEqual([waitsfor, ofFirst], ["other VM starts on its host (1 in progress)", undefined]);
  assert.deepEqual(await done, [undefined, undefined]);
});
