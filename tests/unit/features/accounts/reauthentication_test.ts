// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Secret, TOTP } from "otpauth";
import { Reauthentication } from "../../../../lib/api/pipeline/reauthentication.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { accountHosts, PASSWORD } from "./account_hosts.ts";

Deno.test("reauthentication lets a login grant access and end other sessions for five minutes", async () => {
  await using site = await accountHosts();
  const { access, users } = site.virt1;
  const { login = {} } = await site.virt1.userOf((await site.enrol("ada")).token) ?? {};
  const rule = new Reauthentication(access, { beganAt: () => undefined }, () => site.time.now);
  const request = new Request("https://virt1/");
  const requests = [
    ["UserReset", "post", "admin", "ada"],
    ["AccountSessionEnd", "delete", "viewer", "all"],
    ["AccountSessionEnd", "delete", "viewer", login.session ?? ""],
    ["AccountPassword", "put", "viewer", ""],
    ["UserDisable", "post", "admin", "bob"],
  ] as const;
  const refused = () =>
    requests.filter(([id, method, access, name]) => {
      try {
        return rule.require({ id, method, access, tag: "Tokens" }, { request, name, body: undefined }, login);
      } catch {
        return true;
      }
    }).map(([id, , , name]) => `${id} ${name}`);
  await users.setPolicy({ reauthentication: true }, {});
  site.time.now += 298_000;
  assert.deepEqual(refused(), []);
  site.time.now += 2_000;
  assert.deepEqual(refused(), ["UserReset ada", "AccountSessionEnd all"]);
  await users.setPolicy({ reauthentication: false }, {});
  assert.deepEqual(refused(), []);
});

Deno.test("reauthentication keeps an admin token from making itself an account, and never stops root", async () => {
  await using daemon = await SecuredDaemon.start();
  using socket = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket } });
  using tls = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
  const as = (token?: string) => async (method: string, path: string, body?: object) => {
    const response = await fetch((token ? daemon.url : "http://localhost") + path, {
      client: token ? tls : socket,
      method,
      headers: { "content-type": "application/json", ...token && { authorization: `Bearer ${token}` } },
      ...body && { body: JSON.stringify(body) },
    });
    return {
      ...JSON.parse(await response.text() || "{}"),
      status: response.status,
      headers: response.headers,
    };
  };
  const root = as();
  const program = as(await daemon.createToken("ci", "admin"));
  const { invitation } = await program("POST", "/users", { name: "ada", role: "admin" });
  const { headers } = await program("PUT", "/login/policy", { reauthentication: true });
  assert.match(headers.get("warning") ?? "", /only root on a host/);
  const attempts = [
    ["POST", "/users", { name: "eve", role: "admin" }],
    ["POST", "/users/ada/reset"],
    ["POST", "/tokens", { name: "more", role: "admin", expires: Date.now() + 60_000 }],
    ["PUT", "/login/policy", { reauthentication: false }],
  ] as const;
  for (const [method, path, body] of attempts) {
    const { status, detail } = await program(method, path, body);
    assert.match(`${status} ${detail}`, /^403 .* within the last 5 minutes; use an account/, path);
  }

  const { seed } = await root("POST", "/enrolment/seed", { invitation });
  const passcode = new TOTP({ secret: Secret.fromBase32(seed) }).generate();
  const { token } = await root("POST", "/enrolment", { invitation, password: PASSWORD, seed, passcode });
  assert.equal((await as(token)(...attempts[0])).status, 201);
  assert.equal((await program("POST", "/users/eve/disable")).status, 204);
  assert.equal((await root("POST", "/users/ada/reset")).status, 200);
});
