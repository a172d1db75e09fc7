// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { User } from "../../../lib/model/access/principal.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { until } from "../../../scripts/lab/until.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const START = "POST /vms/{uuid}/runstate/boot";

async function site(...names: string[]) {
  const api = apiFixture();
  const items = await Array.fromAsync(names, async (name) => ({
    uuid: await api.vms.create({ vmdef: { ...SMALL_VMDEF, name }, host: "" }),
  }));
  const running = () =>
    [...api.inventory.vms()].filter(({ runstate }) => runstate === Runstate.running).map(({ name }) => name)
      .sort();
  const as = async (principal: User, path: string, body: unknown) =>
    await api.app.fetch(
      new Request(`http://localhost${path}`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(body),
      }),
      { loopback: false, principal, client: () => undefined },
    );
  return { ...api, items, running, as };
}

async function codesOf(answer: Response) {
  return (await answer.json()).items.map(({ error }: { error?: { code: string } }) => error?.code);
}

Deno.test("a batch goes on after its answer, and after a VM that fails", async () => {
  const { call, vms, operations, items, running } = await site("a", "b", "c");
  await vms.boot(items[0]?.uuid ?? "", { cloud_init: [] });
  const body = { route: START, items, parallel: 1 };
  assert.deepEqual(await codesOf(await call("POST", "/batches?dry_run=true", body)), [
    "conflict",
    undefined,
    undefined,
  ]);
  assert.deepEqual(running(), ["a"]);
  const { id } = await (await call("POST", "/batches", body, { prefer: "respond-async" })).json();
  assert.match(
    await until("the batch to end", () => operations.get(id)?.warning, 30_000, 10),
    /^1 of 3 failed/,
  );
  assert.deepEqual(running(), ["a", "b", "c"]);
});

Deno.test("with stoponerror, the VMs after a failure are skipped", async () => {
  const { call, vms, items, running } = await site("a", "b", "c");
  await vms.boot(items[1]?.uuid ?? "", { cloud_init: [] });
  const answer = await call("POST", "/batches", { route: START, items, parallel: 1, stoponerror: true });
  assert.deepEqual(await codesOf(answer), [undefined, "conflict", "cancelled"]);
  assert.deepEqual(running(), ["a", "b"]);
});

Deno.test("a cancelled batch finishes the VM in progress, and begins no other", async () => {
  const { call, vms, operations, items, running } = await site("a", "b");
  const gate = Promise.withResolvers<void>();
  vms.gate = gate.promise;
  const accepted = await call(
    "POST",
    "/batches",
    { route: START, items, parallel: 1 },
    { prefer: "respond-async" },
  );
  const { id } = await accepted.json();
  await until("the first start", () => operations.list({ vm: items[0]?.uuid, limit: 1 })[0], 30_000, 10);
  const cancelling = operations.cancel(id);
  gate.resolve();
  assert.match((await cancelling).error?.message ?? "", /1 of 2 VMs were processed/);
  assert.deepEqual(running(), ["a"]);
});

Deno.test("a batch and a restart stay within the scope and the limits of a token", async () => {
  const { items, running, as, vms } = await site("blue1", "red1", "blue2");
  const blue = { kind: "user", name: "blue", role: "operator", scope: { name: "blue*" } } as const;
  const answer = await as(blue, "/batches", { route: START, items });
  assert.deepEqual(await codesOf(answer), [undefined, "denied", undefined]);
  assert.deepEqual(running(), ["blue1", "blue2"]);
  const limited = { ...blue, scope: { ...blue.scope, limits: { vms: 1 } } };
  vms.shutdown = () => assert.fail("it could not be started again");
  const restart = await as(limited, `/vms/${items[0]?.uuid}/runstate/restart`, { force: 1 });
  assert.equal((await restart.json()).code, "limit_exceeded");
});
