// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { AnswerBudget } from "../../../lib/api/listeners/answer_budget.ts";
import type { Exchange } from "../../../lib/api/pipeline/exchange.ts";
import { OpenRequests } from "../../../lib/api/pipeline/open_requests.ts";
import { LargeBody } from "../../../lib/http/large_body.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { ANYONE, type Principal } from "../../../lib/model/access/principal.ts";
import { awaitedLater } from "../../../lib/std/background.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { numberedUuid, vmInfo } from "../../support/vm_info.ts";

Deno.test("requests of one client that wait do not keep out others, nor reads that are answered at once", async () => {
  const { app, vms, inventory } = apiFixture();
  const vm = numberedUuid(1);
  inventory.putVm(vmInfo({ uuid: vm, host: HERE }));
  const gate = Promise.withResolvers<void>();
  vms.pause = async () => await gate.promise;
  const ask = async (client: string, method: string, path: string) =>
    await app.fetch(new Request(`http://localhost${path}`, { method }), {
      loopback: false,
      principal: ANYONE,
      client: () => client,
    });
  const pause = (client: string) => ask(client, "POST", `/vms/${vm}/runstate/pause`);
  const waiting = Array.from({ length: 512 }, () => pause("192.0.2.1"));
  await new Promise((resolve) => setTimeout(resolve, 0));
  const refused = await pause("192.0.2.1");
  assert.equal(refused.status, 429);
  assert.equal(refused.headers.get("retry-after"), "2");
  for (const path of ["/readyz", `/vms/${vm}/runstate`, "/vms"]) {
    assert.equal((await ask("192.0.2.1", "GET", path)).status, 200, path);
  }
  const other = pause("192.0.2.2");
  gate.resolve();
  assert.equal((await other).status, 204);
  for (const answer of waiting) assert.equal((await answer).status, 204);
  assert.equal((await pause("192.0.2.1")).status, 204);
});

Deno.test("the requests that wait are counted for each token, wherever they come from", () => {
  const open = new OpenRequests();
  const exchange = (name: string, address: string) => ({
    principal: { kind: "user", name, role: "operator" },
    connection: { client: () => address },
    readsOnly: false,
  } as Exchange);
  const { promise: never } = Promise.withResolvers<Response>();
  for (let i = 0; i < 512; i++) awaitedLater(open.hold(exchange("ci", `192.0.2.${i % 200}`), () => never));
  assert.throws(() => open.requireRoom(exchange("ci", "192.0.2.201")), /are already pending/);
  open.requireRoom(exchange("web", "192.0.2.1"));
});

Deno.test("a token may make 2,000 changes in 10 s, far more than a command for hundreds of VMs needs", () => {
  const open = new OpenRequests();
  const exchange = (name: string, o: { readsOnly?: boolean; principal?: Principal } = {}) => ({
    principal: { kind: "user", name, role: "operator" },
    connection: { client: () => "192.0.2.1", principal: o.principal },
    readsOnly: o.readsOnly ?? false,
  } as Exchange);
  for (let i = 0; i < 2_000; i++) open.requireRoom(exchange("ci"));
  assert.throws(
    () => open.requireRoom(exchange("ci")),
    (error) =>
      error instanceof VirtxError && error.kind === "too_many_requests" && (error.retryAfterS ?? 0) > 0 &&
      (error.retryAfterS ?? 0) <= 10,
  );
  open.requireRoom(exchange("ci", { readsOnly: true }));
  open.requireRoom(exchange("web"));
  // Another host has counted what it forwards.
  open.requireRoom(exchange("ci", { principal: { kind: "host", uuid: HERE } }));
});

Deno.test("a client has no more room for large answers because it has many IPv6 addresses", () => {
  const budget = new AnswerBudget(60_000);
  const { promise: never } = Promise.withResolvers<void>();
  const take = (client: string) => budget.take(client, new LargeBody(new Uint8Array(40 << 20)), never);
  take("2001:db8::1");
  assert.throws(() => take("2001:db8::2"), /too many large answers/);
  take("2001:db8:0:1::1");
});

Deno.test("large answers that clients do not take are bounded for each, and given back when they are sent", async () => {
  const budget = new AnswerBudget(60_000);
  const body = (bytes: number) => new LargeBody(new Uint8Array(bytes));
  const sent = Array.from({ length: 16 }, () => Promise.withResolvers<void>());
  for (const { promise } of sent) budget.take("192.0.2.1", body(4 << 20), promise);
  const refusal = (error: unknown) =>
    error instanceof VirtxError && error.kind === "unavailable" && error.retryAfterS !== undefined;
  assert.throws(() => budget.take("192.0.2.1", body(4 << 20), Promise.resolve()), refusal);
  budget.take("192.0.2.2", body(4 << 20), Promise.resolve());
  sent[0]?.resolve();
  sent[1]?.reject(new Error("the client has gone"));
  await new Promise((resolve) => setTimeout(resolve, 0));
  budget.take("192.0.2.1", body(8 << 20), Promise.resolve());
});
