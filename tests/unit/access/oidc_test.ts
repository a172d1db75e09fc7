// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { People } from "../../../lib/access/oidc/people.ts";
import { currentUser } from "../../../lib/access/current_user.ts";
import type { User } from "../../../lib/model/access/principal.ts";
import { parseUser } from "../../../lib/wire/principal.ts";
import { type LogLine, recordingLogger } from "../../support/api_fixture.ts";
import { eventually } from "../../support/monitored_host.ts";
import { OidcIssuer } from "../../support/oidc_issuer.ts";
import { AccessHosts } from "./support/access_hosts.ts";

const ADA = { kind: "user", name: "ada#248", role: "operator" } as const;
const DAY_S = 86_400;

/** A host that knows the issuer, and whose clock can be set forward. */
function hostOf({ settings }: OidcIssuer) {
  const lines: LogLine[] = [];
  const time = { aheadMs: 0 };
  const people = new People({ clock: () => Date.now() + time.aheadMs, log: recordingLogger(lines) });
  people.follow(settings);
  return { people, lines, time, [Symbol.dispose]: () => people[Symbol.dispose]() };
}

/** How a host judges a token. */
async function userOf(people: People, token: string) {
  await people.learn(token);
  return withoutLogin(people.userOf(token));
}

function withoutLogin(user: User | undefined): User | undefined {
  if (user === undefined) return undefined;
  const { login: _login, ...rights } = user;
  return rights;
}

Deno.test("a token of the issuer is for its person, until it ends", async () => {
  await using issuer = await OidcIssuer.start();
  using host = hostOf(issuer);
  const { people, time } = host;
  const token = await issuer.token();
  assert.equal(people.userOf(token), undefined, "nobody has checked it yet");
  assert.deepEqual(await userOf(people, token), ADA);
  assert.equal(people.learn(token), undefined, "a known token waits for nothing");
  const opener = people.userOf(token);
  const list = { tokens: [], revoked: [], oidc: issuer.settings };
  const keepsOpen = () => opener && currentUser(opener, list, Date.now() + time.aheadMs);
  time.aheadMs = 3_601_000;
  assert.equal(people.userOf(token), undefined);
  assert.ok(keepsOpen(), "nobody is thrown out of a console after an hour");
  time.aheadMs = DAY_S * 1_000 + 1_000;
  assert.ok(!keepsOpen());
  assert.deepEqual(issuer.asked.map(({ path }) => path), ["/keys"], "nothing else is asked");
});

Deno.test("every other token is refused, and the log says why", async () => {
  await using issuer = await OidcIssuer.start();
  await using other = await OidcIssuer.start();
  const now = Math.floor(Date.now() / 1_000);
  const text = (value: unknown) =>
    new TextEncoder().encode(JSON.stringify(value)).toBase64({ alphabet: "base64url", omitPadding: true });
  const [head, , signature] = (await issuer.token()).split(".");
  const cases: readonly (readonly [what: string, token: string, reason: RegExp])[] = [
    ["expired", await issuer.token({ iat: now - 600, exp: now - 300 }), /"exp"/],
    ["without an end", await issuer.token({ exp: undefined }), /"exp"/],
    ["for another client", await issuer.token({ aud: "shop" }), /"aud"/],
    ["for another client as well", await issuer.token({ aud: ["shop", "virtx"] }), /another client/],
    ["for another client that may use virtx", await issuer.token({ azp: "shop" }), /another client/],
    ["an access token", await issuer.token({}, { typ: "at+jwt" }), /not an ID token/],
    ["of another issuer", await issuer.token({ iss: other.url }), /"iss"/],
    ["too old", await issuer.token({ iat: now - 2 * DAY_S, exp: now + DAY_S }), /"iat"/],
    ["without a subject", await issuer.token({ sub: undefined }), /"sub"/],
    ["not signed", `${text({ alg: "none" })}.${text(issuer.claims())}.AAAA`, /"alg" .* not allowed/],
    ["signed with the public key", await issuer.confusedToken(), /"alg" .* not allowed/],
    ["signed by somebody else", await other.token({ iss: issuer.url }), /signature/],
    ["changed", `${head}.${text(issuer.claims({ groups: ["ops"] }))}.${signature}`, /signature/],
    ["with an unknown key", await issuer.token({}, { kid: "key-9" }), /no applicable key/],
    [
      "without the claim",
      await issuer.token({ groups: undefined }),
      /"ada#248" has no role: the claim groups/,
    ],
    ["without a role", await issuer.token({ groups: ["sales"] }), /has no role/],
  ];
  for (const [what, token, reason] of cases) {
    using host = hostOf(issuer);
    assert.equal(await userOf(host.people, token), undefined, what);
    assert.match(String(host.lines.at(-1)?.fields.reason), reason, what);
  }
  using host = hostOf(issuer);
  for (const token of ["", "vxt_", "a.b", `${text({ alg: "none" })}.${text(issuer.claims())}.`]) {
    assert.equal(host.people.learn(token), undefined, token);
  }
});

Deno.test("an ID token needs the required second factor in amr or acr, also if it was accepted before", async () => {
  await using issuer = await OidcIssuer.start();
  using host = hostOf(issuer);
  const { people } = host;
  const weak = await issuer.token({ amr: ["pwd"], acr: "1" });
  assert.ok(await userOf(people, weak));
  people.follow(issuer.settings, ["otp", "gold"]);
  for (const token of [weak, await issuer.token()]) assert.equal(await userOf(people, token), undefined);
  assert.match(String(host.lines.at(-1)?.fields.reason), /neither its amr nor its acr has otp or gold/);
  for (const claims of [{ amr: ["pwd", "otp"] }, { acr: "gold" }]) {
    assert.ok(await userOf(people, await issuer.token(claims)));
  }
});

Deno.test("a new key of the issuer is found, but strangers do not make a host ask all the time", async () => {
  await using issuer = await OidcIssuer.start();
  using host = hostOf(issuer);
  const { people, time } = host;
  const before = await issuer.token();
  assert.deepEqual(await userOf(people, before), ADA);
  await issuer.rotate();
  const after = await issuer.token();
  assert.equal(await userOf(people, after), undefined);
  for (const kid of ["key-8", "key-9"]) {
    assert.equal(await userOf(people, await issuer.token({}, { kid })), undefined);
  }
  assert.equal(issuer.count("/keys"), 1);
  time.aheadMs = 30_000;
  assert.deepEqual(await userOf(people, after), ADA);
  assert.equal(await userOf(people, await issuer.token({}, { kid: "key-9" })), undefined);
  assert.equal(issuer.count("/keys"), 2);
  assert.deepEqual(withoutLogin(people.userOf(before)), ADA, "it was checked, and goes on until it ends");
});

Deno.test("while the issuer is away, its known keys go on, and nobody waits for it twice", async () => {
  await using issuer = await OidcIssuer.start();
  using host = hostOf(issuer);
  using stranger = hostOf(issuer);
  const [first, second] = [await issuer.token(), await issuer.token({ sub: "249" })];
  assert.deepEqual(await userOf(host.people, first), ADA);
  await issuer[Symbol.asyncDispose]();
  host.time.aheadMs = 700_000;
  assert.equal((await userOf(host.people, second))?.name, "ada#249");
  const isTold = ({ lines }: typeof host) => lines.some(({ level }) => level === "warn");
  await eventually("the host to say that the issuer is away", () => isTold(host));

  assert.equal(await userOf(stranger.people, first), undefined);
  assert.ok(isTold(stranger));
  const told = stranger.lines.filter(({ level }) => level === "warn").length;
  assert.equal(await userOf(stranger.people, first), undefined);
  assert.equal(stranger.lines.filter(({ level }) => level === "warn").length, told);
});

Deno.test("the claim gives the highest role, and everybody has a name of their own that other hosts understand", async () => {
  await using issuer = await OidcIssuer.start();
  using host = hostOf(issuer);
  const { people } = host;
  const who = async (claims: Readonly<Record<string, unknown>>) =>
    await userOf(people, await issuer.token(claims));
  assert.equal((await who({ groups: ["staff", "ops"] }))?.role, "admin");
  assert.equal((await who({ groups: "staff" }))?.role, "viewer");
  assert.equal((await who({ aud: ["virtx"], azp: "virtx" }))?.role, "operator");
  const names = [
    { preferred_username: undefined, email: "ada@example.org" },
    { preferred_username: "admin ci\n" },
    { preferred_username: "x#1", sub: "2" },
    { preferred_username: undefined, name: "Ada Lovelace 💡" },
    { preferred_username: "a".repeat(500), sub: "b".repeat(255) },
    { preferred_username: undefined, sub: "with space" },
  ];
  const seen = new Set<string>();
  for (const claims of names) {
    const user = await who(claims);
    assert.ok(user);
    assert.deepEqual(parseUser(`operator ${user.name}`), user);
    seen.add(user.name);
  }
  assert.equal(seen.size, names.length);
  assert.ok(seen.has("ada@example.org#248") && seen.has("admin_ci_#248") && seen.has("x_1#2"));

  people.follow({
    ...issuer.settings,
    claim: "email",
    roles: { viewer: [], operator: [], admin: ["a@b.c"] },
  });
  assert.equal((await who({ email: "a@b.c", email_verified: true }))?.role, "admin");
  assert.equal(await who({ email: "a@b.c" }), undefined, "anybody could have entered it");
});

Deno.test("the issuer is set once for all hosts, and tokens of the cluster stay as they are", async () => {
  await using issuer = await OidcIssuer.start();
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await using other = await hosts.open({ name: "virt2" });
  const expires = Date.now() + DAY_S * 1_000;
  const { text } = await signer.access.createToken({ name: "ci", role: "viewer", expires, by: "local" });
  const token = await issuer.token();
  assert.equal(signer.access.learn(token), undefined, "there is no issuer yet");

  await signer.access.changeOidc(issuer.settings);
  await eventually("the other host to know the issuer", () => other.access.oidc !== undefined);
  assert.deepEqual(other.access.oidc, issuer.settings);
  for (const { access } of [signer, other]) {
    await access.learn(token);
    assert.deepEqual(withoutLogin(access.userOf(token)), ADA);
  }
  await signer.access.revokeToken("ci");
  assert.deepEqual(
    withoutLogin(signer.access.userOf(token)),
    ADA,
    "other changes do not end what people have open",
  );
  assert.equal(signer.access.userOf(text), undefined);

  await signer.access.changeOidc(undefined);
  assert.equal(signer.access.userOf(token), undefined);
  await eventually("the other host to refuse it", () => other.access.userOf(token) === undefined);
});
