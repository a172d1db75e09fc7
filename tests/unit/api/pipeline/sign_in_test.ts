// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { withTeam } from "../../../../lib/access/team_members.ts";
import { SessionStore } from "../../../../lib/access/session_store.ts";
import type { RequestsOfConnection } from "../../../../lib/api/pipeline/exchange.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { apiFixture } from "../../../support/api_fixture.ts";
import { OidcIssuer } from "../../../support/oidc_issuer.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";

type Fields = Record<string, string>;
const MINUTE_MS = 60_000;

Deno.test("signing in", async (t) => {
  await using issuer = await OidcIssuer.start();
  await using hosts = await AccessHosts.create();
  let now = Date.now(), isOpen = (): boolean => false;
  const clock = (): number => now, file = hosts.dir.at("sessions.json");
  await using signer = await hosts.open({ isSigner: true, clock });
  const { access } = signer;
  await access.changeOidc(issuer.settings);
  await using stack = new AsyncDisposableStack();
  let sessions = new SessionStore();
  const start = async () => {
    await sessions[Symbol.asyncDispose]();
    sessions = stack.use(await SessionStore.open(file, silentLogger));
    return stack.adopt(apiFixture({ access, clock, sessions }), ({ app }) => app.hangUp());
  };
  let host = await start();
  const held = { hangUpUnless: (check: () => boolean) => void (isOpen = check), busyUntil() {} };
  const send = async (line: string, headers: Fields, body?: unknown): Promise<Response> => {
    const [method = "", path] = line.split(" ");
    const init = {
      method,
      headers: { ...headers, "content-type": "application/json" },
      body: JSON.stringify(body),
    };
    return await host.app.fetch(new Request(`https://virt1:8080${path}`, init), {
      loopback: false,
      principal: undefined,
      client: () => "192.0.2.7",
      held: held as unknown as RequestsOfConnection,
    });
  };
  const cookieOf = ({ headers }: Response): Fields => ({
    cookie: headers.get("set-cookie")?.split(";")[0] ?? "",
  });
  const role = async (session: Fields): Promise<unknown> =>
    (await (await send("GET /whoami", session)).json()).role;
  const grant = async (claims: object = {}, refresh_token = "first") => {
    const id_token = await issuer.token({ exp: Math.floor(now / 1_000) + 300, ...claims });
    issuer.answers.splice(0, Infinity, { access_token: "a", token_type: "Bearer", id_token, refresh_token });
  };
  const sso = async (claims: object = {}, query = "code=c&state=STATE"): Promise<Response> => {
    const { url, ...attempt } = await (await send("POST /session/authorize", {})).json();
    const asked = new URL(url).searchParams;
    assert.equal(
      asked.get("code_challenge"),
      createHash("sha256").update(attempt.verifier).digest("base64url"),
    );
    await grant({ nonce: asked.get("nonce"), ...claims });
    return await send(
      "POST /session/callback",
      {},
      { ...attempt, query: query.replace("STATE", attempt.state) },
    );
  };
  const { text: token } = await access.createToken({
    name: "ann",
    role: "viewer",
    expires: now + 1e8,
    by: "local",
  });
  const bearer = { authorization: `Bearer ${token}` };

  await t.step("a link works once and for five minutes, and a session cannot make one", async () => {
    const link = async () => ({ code: (await (await send("POST /session/link", bearer)).json()).code });
    const [first, late] = [await link(), await link()];
    const session = cookieOf(await send("POST /session/redeem", {}, first));
    assert.equal(await role(session), "viewer");
    assert.equal((await send("POST /session/link", session)).status, 400);
    assert.equal((await send("POST /session/redeem", {}, first)).status, 401);
    now += 5 * MINUTE_MS;
    assert.equal((await send("POST /session/redeem", {}, late)).status, 401);
  });

  await t.step("a restart keeps sessions, their use and their end, and the file has no secret", async () => {
    const [kept = {}, idle = {}, ended = {}] = await Array.fromAsync(
      [1, 2, 3],
      () => send("POST /session", bearer).then(cookieOf),
    );
    await send("DELETE /session", ended);
    for (let round = 0; round < 2; round++) {
      now += 40 * MINUTE_MS;
      host = await start();
      assert.deepEqual([await role(kept), await role(ended)], ["viewer", undefined]);
    }
    assert.equal(await role(idle), undefined);
    assert.doesNotMatch(await Deno.readTextFile(file), new RegExp(`vxt_|${kept.cookie?.slice(-64)}`));
    await access.revokeToken("ann");
    assert.equal(await role(kept), undefined);
  });

  await t.step("only the answer to this attempt, for a user with a role, begins a session", async () => {
    for (
      const [answer, why] of [
        [await sso({}, "code=c&state=other"), /state/],
        [await sso({}, "error=access_denied&state=STATE"), /access_denied/],
        [await sso({ nonce: "other" }), /nonce/],
        [await sso({ aud: "shop" }), /aud/],
        [await sso({ groups: [] }), /no access/],
      ] as const
    ) {
      assert.deepEqual([answer.status, cookieOf(answer)], [401, { cookie: "" }]);
      assert.match((await answer.json()).detail, why);
    }
  });

  await t.step("an ID token is renewed once for all requests, until the provider refuses", async () => {
    const session = cookieOf(await sso());
    await (await send("GET /events", session)).body?.cancel();
    for (const [group, expected] of [["dev", "operator"], ["staff", "viewer"]]) {
      now += 6 * MINUTE_MS;
      await grant({ groups: [group] }, `for ${group}`);
      assert.deepEqual(await Promise.all([role(session), role(session)]), [expected, expected]);
      assert.ok(isOpen(), "a viewer may follow the events too");
    }
    host = await start();
    await (await send("GET /events", session)).body?.cancel();
    now += 6 * MINUTE_MS;
    assert.ok(isOpen(), "a stream outlasts an ID token");
    issuer.answers.push({ error: "invalid_grant" });
    assert.deepEqual([await role(session), isOpen()], [undefined, false]);
    assert.deepEqual(issuer.asked.flatMap(({ form }) => form.refresh_token ?? []), [
      "first",
      "for dev",
      "for staff",
    ]);
  });

  await t.step(
    "UserInfo gives the groups, but only with the access token of that login and user",
    async () => {
      const exp = Math.floor(now / 1_000) + 300;
      const { id_token } = await issuer.thinGrant("own", ["dev"], { exp });
      await issuer.thinGrant("for-another-client", ["ops"]);
      const roleWith = (token: unknown) => role({ authorization: `Bearer ${token}` });
      assert.equal(await roleWith(`${id_token}~own`), "operator");
      assert.equal(await roleWith(id_token), undefined);
      assert.equal(await roleWith(`${id_token}~for-another-client`), undefined);
      const other = await issuer.thinGrant("bob's", ["ops"], { exp, sub: "bob" });
      assert.equal(await roleWith(`${other.id_token}~bob's`), undefined);
      assert.equal(await roleWith(`${await issuer.token({ exp })}~for-another-client`), "operator");
      assert.equal(issuer.count("/userinfo"), 2);
    },
  );

  await t.step("a group has its scope and quota", async () => {
    const body = { role: "operator", scope: { name: "blue*", limits: { vms: 1 } } };
    assert.equal((await host.call("PUT", "/oidc/groups/dev", body)).status, 400);
    assert.equal((await host.call("PUT", "/oidc/groups/blue", { ...body, role: "admin" })).status, 400);
    assert.equal((await host.call("PUT", "/oidc/groups/%2Fblue", body)).status, 204);
    await host.call("PUT", "/oidc", issuer.settings);
    await using other = await hosts.open({ clock });
    await other.access.refresh();
    assert.deepEqual(other.access.oidc?.groups, [{
      name: "/blue",
      ...body,
      scope: { ...body.scope, private: true, networks: [], firewalls: [] },
    }]);
    const session = cookieOf(await sso({ groups: ["staff", "/blue"] }));
    const create = async (name: string) =>
      (await send("POST /vms", session, {
        vmdef: { ...SMALL_VMDEF, name, osdisk: { path: `/vms/ds/${name}.qcow2`, man: 1, prov: 1, size: 1 } },
      })).status;
    assert.deepEqual(await Array.fromAsync(["red", "blue1", "blue2"], create), [403, 201, 403]);
    await host.call("DELETE", "/oidc/groups/%2Fblue");
    assert.equal(await role(session), "viewer");
  });

  await t.step("a group in a team has the team's scope, follows it, and shares its quota", async () => {
    const save = (vms: number) =>
      access.list.change("Cannot save the team", (list) =>
        withTeam(list, {
          id: "0123456789abcdef",
          name: "green",
          scope: { custom: { name: "team", value: "green" }, limits: { vms } },
          created: now,
          by: "local",
        }));
    await save(1);
    const body = { role: "operator", team: "green" };
    assert.equal((await host.call("PUT", "/oidc/groups/developers", body)).status, 204);
    const session = cookieOf(await sso({ groups: ["developers"] }));
    const { text } = await access.createToken({
      ...body,
      role: "operator",
      name: "ci",
      expires: now + 1e8,
      by: "local",
    });
    const create = async (name: string, sender: Fields) =>
      (await send("POST /vms", sender, {
        vmdef: { ...SMALL_VMDEF, name, osdisk: { path: `/vms/ds/${name}.qcow2`, man: 1, prov: 1, size: 1 } },
      })).status;
    assert.equal((await (await send("GET /whoami", session)).json()).team, "green");
    assert.equal(await create("first", { authorization: `Bearer ${text}` }), 201);
    assert.equal(await create("second", session), 403);
    await save(2);
    assert.equal(await create("second", session), 201);
    await host.call("DELETE", "/oidc/groups/developers");
  });

  await t.step("another provider never gets the refresh token", async () => {
    const session = cookieOf(await sso());
    assert.equal(await role(session), "operator");
    await using next = await OidcIssuer.start();
    await access.changeOidc(next.settings);
    assert.deepEqual([await role(session), next.count("/token")], [undefined, 0]);
  });
});
