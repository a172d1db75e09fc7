// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { discoverIssuer, type IssuerMetadata } from "../../../lib/client/issuer.ts";
import { type DeviceCode, logInByDevice, renewLogin } from "../../../lib/client/issuer_login.ts";
import { OidcIssuer } from "../../support/oidc_issuer.ts";

const { signal } = new AbortController();

/** Logs Ada in. Time does not pass, but is counted. */
function loginAt(metadata: IssuerMetadata, onPause: () => Promise<void> = () => Promise.resolve()) {
  const pauses: number[] = [];
  const shown: DeviceCode[] = [];
  const login = logInByDevice(metadata, {
    client: "virtx",
    signal,
    show: (code) => void shown.push(code),
    pause: async (ms) => {
      pauses.push(ms);
      await onPause();
    },
  });
  return { login, pauses, shown };
}

Deno.test("the user enters a code in a browser, while the issuer is asked as often as it wants", async () => {
  await using issuer = await OidcIssuer.start();
  const token = await issuer.token();
  issuer.answers.push(
    { error: "authorization_pending" },
    { error: "slow_down" },
    { error: "authorization_pending" },
    { id_token: token, refresh_token: "next" },
  );
  const { login, pauses, shown } = loginAt(await discoverIssuer(`${issuer.url}/`, signal));
  const renewal = { tokens: `${issuer.url}/token`, client: "virtx", secret: "next" };
  assert.deepEqual(await login, { token, renewal });
  assert.deepEqual(shown, [{ url: `${issuer.url}/enter`, code: "BDWP-HQPK" }]);
  assert.deepEqual(pauses, [1_000, 1_000, 6_000, 6_000]);
  const [, device, first] = issuer.asked;
  const verifier = first?.form.code_verifier ?? "";
  assert.match(verifier, /^[\w-]{43}$/);
  assert.deepEqual(device?.form, {
    client_id: "virtx",
    scope: "openid groups offline_access",
    code_challenge: createHash("sha256").update(verifier).digest("base64url"),
    code_challenge_method: "S256",
  });
  assert.deepEqual(first?.form, {
    grant_type: "urn:ietf:params:oauth:grant-type:device_code",
    client_id: "virtx",
    device_code: "a-device",
    code_verifier: verifier,
  });
});

Deno.test("a login that is refused or takes too long ends, and says why", async () => {
  await using issuer = await OidcIssuer.start();
  const metadata = await discoverIssuer(issuer.url, signal);
  const cases: readonly (readonly [answer: Readonly<Record<string, unknown>>, message: RegExp])[] = [
    [{ error: "access_denied" }, /the login was refused/],
    [{ error: "expired_token" }, / the code was not entered in time/],
    [{ error: "invalid_client", error_description: "no such client" }, /invalid_client: no such client/],
    [{ access_token: "x" }, /has no ID token/],
  ];
  for (const [answer, message] of cases) {
    issuer.answers.push({ error: "authorization_pending" }, answer);
    await assert.rejects(loginAt(metadata).login, { kind: "denied", message });
  }
  const { login, pauses } = loginAt(metadata);
  await assert.rejects(login, / the code was not entered in time/);
  assert.equal(pauses.length, 60, "the code is valid for a minute");
  await assert.rejects(loginAt({ ...metadata, devices: undefined }).login, { kind: "unimplemented" });
});

Deno.test("an issuer that goes away during a login is asked less and less often", async () => {
  await using issuer = await OidcIssuer.start();
  const metadata = await discoverIssuer(issuer.url, signal);
  const { login, pauses } = loginAt(metadata, () => issuer[Symbol.asyncDispose]());
  await assert.rejects(login, { kind: "denied" });
  assert.deepEqual(pauses, [1_000, 2_000, 4_000, 8_000, 16_000, 32_000]);
  await assert.rejects(discoverIssuer(issuer.url, signal), { kind: "unreachable" });
});

Deno.test("a login is renewed without the user, until the issuer refuses", async () => {
  await using issuer = await OidcIssuer.start();
  issuer.answers.push(
    { id_token: "first", refresh_token: "b" },
    { id_token: "second" },
    { error: "invalid_grant" },
  );
  const renewal = { tokens: `${issuer.url}/token`, client: "virtx", secret: "a" };
  const next = { ...renewal, secret: "b" };
  assert.deepEqual(await renewLogin(renewal), { token: "first", renewal: next });
  assert.deepEqual(await renewLogin(next), { token: "second", renewal: next }, "it can be used again");
  assert.equal(await renewLogin(next), undefined);
  assert.deepEqual(issuer.asked.map(({ form }) => form.refresh_token), ["a", "b", "b"]);
});

Deno.test("only an issuer with that very URL is one, and it is reached by TLS", async () => {
  await using issuer = await OidcIssuer.start();
  for (const url of ["http://id.example.org", "id.example.org", "file:///etc", "http://127.0.0.1@x.org/"]) {
    await assert.rejects(discoverIssuer(url, signal), /must begin with https:/, url);
  }
  await assert.rejects(
    discoverIssuer(`${issuer.url}/other`, signal),
    /is not an OpenID Connect identity provider/,
  );
  const alias = issuer.url.replace("127.0.0.1", "localhost");
  await assert.rejects(discoverIssuer(alias, signal), /the URL of the issuer is http:\/\/127/);
});
