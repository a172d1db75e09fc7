// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { RequestsOfConnection } from "../../../../lib/api/pipeline/exchange.ts";
import type { Role } from "../../../../lib/model/access/principal.ts";
import { apiFixture } from "../../../support/api_fixture.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";

const HOUR_MS = 3_600_000;

/** A secured host with a token, and a clock that the test sets. */
async function securedHost(role: Role = "viewer") {
  await using held = new AsyncDisposableStack();
  const time = { now: Date.now() };
  const clock = () => time.now;
  const hosts = held.use(await AccessHosts.create());
  const { access } = held.use(await hosts.open({ isSigner: true, clock }));
  const expires = time.now + 48 * HOUR_MS;
  const { text: token } = await access.createToken({ name: "ann", role, expires, by: "local" });
  const { app } = apiFixture({ access, clock, hostNames: ["virt1"] });
  held.defer(() => app.hangUp());
  const send = async (
    line: string,
    headers: Record<string, string>,
    held?: RequestsOfConnection,
    body?: string,
  ) => {
    const [method = "", path] = line.split(" ");
    const connection = { loopback: false, principal: undefined, client: () => "192.0.2.7", held };
    return await app.fetch(
      new Request(`https://virt1:8080${path}`, { method, headers, body: body ?? null }),
      connection,
    );
  };
  const signIn = async () => {
    const response = await send("POST /session", { authorization: `Bearer ${token}` });
    return { cookie: response.headers.get("set-cookie")?.split(";")[0] ?? "" };
  };
  const status = async (headers: Record<string, string>) => (await send("GET /whoami", headers)).status;
  const moved = held.move();
  return { access, time, token, send, signIn, status, [Symbol.asyncDispose]: () => moved.disposeAsync() };
}

Deno.test("a session has the rights of its token, and its cookie is hidden from scripts and other sites", async () => {
  await using host = await securedHost();
  const begun = await host.send("POST /session", { authorization: `Bearer ${host.token}` });
  assert.match(
    begun.headers.get("set-cookie") ?? "",
    /^__Host-virtx=[0-9a-f]{64}; Path=\/; Secure; HttpOnly; SameSite=Strict$/,
  );
  const { cookie } = await host.signIn();
  assert.ok(!host.token.includes(cookie.split("=")[1] ?? ""));
  const me = await host.send("GET /whoami", { cookie: `theme=dark; ${cookie}; other=1` });
  assert.deepEqual(await me.json(), { name: "ann", role: "viewer" });
  assert.equal((await host.send("POST /vms", { cookie })).status, 403);
});

Deno.test("nothing but a valid token begins a session", async () => {
  await using host = await securedHost();
  const answers = [
    await host.send("POST /session", {}),
    await host.send("POST /session", { authorization: "Bearer vxt_" }),
    await host.send("POST /session", await host.signIn()),
  ];
  assert.deepEqual(answers.map(({ status }) => status), [401, 401, 400]);
  assert.ok(answers.every(({ headers }) => !headers.has("set-cookie")));
});

Deno.test("a cookie counts for no page of another origin, not beside a token, and not as one", async () => {
  await using host = await securedHost();
  const session = await host.signIn();
  assert.equal(
    await host.status({ ...session, "origin": "https://virt1:8080", "sec-fetch-site": "same-origin" }),
    200,
  );
  for (
    const headers of [
      { "sec-fetch-site": "same-site" },
      { "sec-fetch-site": "cross-site" },
      { origin: "https://virt1:9090" },
      { origin: "https://virt1" },
      { origin: "http://virt1:8080" },
      { origin: "null" },
      { authorization: "Bearer vxt_" },
      { authorization: `Bearer ${session.cookie.split("=")[1]}` },
      { cookie: `__Host-virtx=${host.token}` },
      { cookie: `x${session.cookie}` },
    ] as Record<string, string>[]
  ) assert.equal(await host.status({ ...session, ...headers }), 401, JSON.stringify(headers));
});

Deno.test("a session ends after an hour without use, after 12 hours, and with its token", async () => {
  await using host = await securedHost();
  const [used, idle] = [await host.signIn(), await host.signIn()];
  for (let halves = 1; halves <= 24; halves++) {
    host.time.now += HOUR_MS / 2;
    assert.equal(await host.status(used), halves < 24 ? 200 : 401, `${halves}`);
    if (halves === 2) assert.equal(await host.status(idle), 401);
  }
  const session = await host.signIn();
  await host.access.revokeToken("ann");
  assert.equal(await host.status(session), 401);
});

Deno.test("only a browser needs a login within five minutes to grant access", async () => {
  await using host = await securedHost("admin");
  const grant = async (headers: Record<string, string>, name: string): Promise<string | number> => {
    const body = JSON.stringify({ name, role: "admin", expires: host.time.now + HOUR_MS });
    const sent = { ...headers, "content-type": "application/json" };
    const response = await host.send("POST /tokens", sent, undefined, body);
    return (await response.json()).code ?? response.status;
  };
  const session = await host.signIn();
  host.time.now += 299_000;
  assert.equal(await grant(session, "early"), 201);
  host.time.now += 1_000;
  assert.equal(await grant(session, "late"), "login_too_old");
  assert.equal((await host.send("DELETE /tokens/early", session)).status, 204, "revoking never waits");
  assert.equal(await grant({ authorization: `Bearer ${host.token}` }, "program"), 201);
  assert.equal(await grant(await host.signIn(), "again"), 201);
  assert.equal(await grant(session, "late"), "login_too_old", "a new login does not renew an old cookie");
});

Deno.test("signing out ends the session and its streams, and no other session", async () => {
  await using host = await securedHost();
  const [mine, other] = [await host.signIn(), await host.signIn()];
  let isValid = () => false;
  const held = { hangUpUnless: (check: () => boolean) => void (isValid = check), busyUntil() {} };
  const events = await host.send("GET /events", mine, held as unknown as RequestsOfConnection);
  await events.body?.cancel();
  assert.equal(isValid(), true);
  const ended = await host.send("DELETE /session", mine);
  assert.match(ended.headers.get("set-cookie") ?? "", /^__Host-virtx=; Max-Age=0;/);
  assert.deepEqual([isValid(), await host.status(mine), await host.status(other)], [false, 401, 200]);
});

Deno.test("a user with too many sessions loses the oldest one", async () => {
  await using host = await securedHost();
  const sessions = [];
  for (let count = 0; count < 17; count++) sessions.push(await host.signIn());
  assert.deepEqual(await Promise.all(sessions.map(host.status)), [401, ...Array(16).fill(200)]);
});
