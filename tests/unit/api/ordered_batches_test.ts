// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { ApiOptions } from "../../../lib/api/app.ts";
import { lostAccess, requesterOf } from "../../../lib/api/batches/requester.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { LOCAL_USER, type User } from "../../../lib/model/access/principal.ts";
import type { BatchStatus } from "../../../lib/model/api.gen.ts";
import { START_ROUTE, STOP_ROUTE } from "../../../lib/model/batch.ts";
import { START_FIELDS } from "../../../lib/model/definition/start_order.ts";
import { Operations } from "../../../lib/vm/operations/operations.ts";
import { until } from "../../../scripts/lab/until.ts";
import { type ApiFixture, apiFixture, HERE } from "../../support/api_fixture.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

/** The items are app and db, so the reverse of the start order. */
async function site(delayS: number, options: Partial<ApiOptions> = {}) {
  const api = apiFixture(options);
  const create = (name: string, order: number): Promise<string> => {
    const custom = [
      { name: START_FIELDS.order, value: `${order}` },
      { name: START_FIELDS.delay, value: `${delayS}` },
    ];
    return api.vms.create({ vmdef: { ...SMALL_VMDEF, name, custom }, host: "" });
  };
  const app = await create("app", 2);
  const db = await create("db", 1);
  const send = async (fields: object): Promise<string> => {
    const body = { route: START_ROUTE, items: [{ uuid: app }, { uuid: db }], ordered: true, ...fields };
    return (await (await api.call("POST", "/batches", body, { prefer: "respond-async" })).json()).id;
  };
  return { api, app, db, send };
}

/** Waits until app and db have these states, and the batch has ended if both have. */
function reaches({ call }: ApiFixture, id: string, states: string): Promise<BatchStatus> {
  return until(
    states,
    async () => {
      const status: BatchStatus = await (await call("GET", `/batches/${id}`)).json();
      const items = status.items.toSorted((a, b) => Number(a.index) - Number(b.index));
      const isReached = items.map(({ state }) => state).join(" ") === states;
      return isReached && (states.includes("ing") || status.state !== "running")
        ? { ...status, items }
        : undefined;
    },
    30_000,
    10,
  );
}

Deno.test("a batch waits for a start delay, reports only news, and stays stopped", async () => {
  const { api, send } = await site(3_600);
  const id = await send({});
  const { cursor } = await reaches(api, id, "waiting completed");
  const news = await (await api.call("GET", `/batches/${id}?since=${cursor}`)).json();
  assert.deepEqual([news.items, news.waitsfor], [[], "a start delay"]);
  for (const mode of ["stop", "run"]) await api.call("PUT", `/batches/${id}`, { mode });
  await reaches(api, id, "skipped completed");
});

Deno.test("a VM that fails delays no other, and neither does the last one", async () => {
  const { api, db, send } = await site(3_600);
  await api.vms.boot(db, { cloud_init: [] });
  await reaches(api, await send({}), "completed failed");
});

Deno.test("a shutdown waits for the guests that started later, but not for ever", async () => {
  for (const obeys of [true, false]) {
    let stepMs = 0;
    let now = 0;
    const { api, app, db, send } = await site(3_600, { clock: () => now += stepMs });
    for (const vm of [app, db]) await api.vms.boot(vm, { cloud_init: [] });
    const id = await send({ route: STOP_ROUTE });
    await reaches(api, id, "stopping waiting");
    if (obeys) await api.vms.shutdown(app, { force: 1 });
    else stepMs = 601_000;
    assert.equal((await reaches(api, id, "completed completed")).items[0]?.off, obeys);
  }
});

Deno.test("a batch that its client has left paused never begins", async () => {
  let now = 0;
  const { api, send } = await site(0, { clock: () => now });
  const id = await send({ paused: true });
  await reaches(api, id, "waiting waiting");
  now += 601_000;
  await reaches(api, id, "skipped skipped");
});

Deno.test("stages come before the start order, and only a start is placed", async () => {
  const { api, app, db, send } = await site(3_600);
  const id = await send({ items: [{ uuid: app }, { uuid: db, stage: 1 }] });
  await reaches(api, id, "completed waiting");
  await api.operations.cancel(id);
  const refused = await api.call("POST", "/batches", {
    route: STOP_ROUTE,
    items: [{ uuid: db, place: "auto" }],
  });
  assert.match((await refused.json()).detail, /only for a start/);
});

Deno.test("the next virtxd continues a batch, but not late, and promotes and deletes nothing", async () => {
  const cases = [
    [START_ROUTE, 200, "completed", /^$/],
    [START_ROUTE, 400, "skipped", /down for too long/],
    ["POST /replicas/{uuid}/promote", 200, "skipped", /request it again/],
    ["DELETE /vms/{uuid}", 200, "skipped", /request it again/],
  ] as const;
  for (const [route, downS, state, reason] of cases) {
    await using dir = await TempDir.create();
    const open = (): Promise<Operations> =>
      Operations.open({ host: HERE, clock: Date.now, log: silentLogger }, dir.at("log"));
    using before = await open();
    const { api, app, db, send } = await site(200, { operations: before, clock: () => 0 });
    const id = await send({ resume: true, items: [{ uuid: app, route }, { uuid: db }] });
    await until("the delay", async () => (await reaches(api, id, "waiting completed")).waitsfor, 30_000, 10);
    api.app.hangUp();
    using operations = await open();
    const next = apiFixture({
      operations,
      vms: api.vms,
      inventory: api.inventory,
      clock: () => 1_000 * downS,
    });
    assert.match((await reaches(next, id, `${state} completed`)).items[0]?.error?.detail ?? "", reason);
    assert.equal(operations.list({ vm: db, limit: 9 }).length, 1);
  }
});

Deno.test("a resumed batch waits until no other host takes this one for down", async () => {
  await using dir = await TempDir.create();
  const open = () => Operations.open({ host: HERE, clock: Date.now, log: silentLogger }, dir.at("log"));
  using before = await open();
  const { api, app, send } = await site(200, { operations: before, clock: () => 0 });
  const id = await send({ resume: true });
  await until("the delay", async () => (await reaches(api, id, "waiting completed")).waitsfor, 30_000, 10);
  api.app.hangUp();
  using operations = await open();
  const startsByPoll: number[] = [];
  const isAccused = () => startsByPoll.push(operations.list({ vm: app, limit: 9 }).length) < 3;
  const { vms, inventory } = api;
  const next = apiFixture({ operations, vms, inventory, clock: () => 200_000, isAccused });
  await reaches(next, id, "completed completed");
  assert.deepEqual(startsByPoll, [0, 0, 0]);
});

Deno.test("a restart ends the batch of a user who has no token to check", () => {
  const access = { tokens: [], currentUser: (user: User) => user };
  const lost = (principal: User, isResumed: boolean): boolean =>
    lostAccess(requesterOf({ principal, client: undefined }), access, isResumed) !== undefined;
  const ann = { ...LOCAL_USER, name: "ann#1" };
  assert.deepEqual([lost(ann, false), lost(ann, true), lost(LOCAL_USER, true)], [false, true, false]);
});
