// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { currentUser } from "../../../lib/access/current_user.ts";
import { personIn } from "../../../lib/access/oidc/person.ts";
import type { AccessList, StoredToken } from "../../../lib/access/signed_list.ts";
import { toUser } from "../../../lib/access/token.ts";
import type { OidcSettings } from "../../../lib/model/access/oidc.ts";
import { LOCAL_USER, seesAllOf, type User, withoutSession } from "../../../lib/model/access/principal.ts";
import type { VmScope } from "../../../lib/model/access/vm_scope.ts";
import { scopeDigest } from "../../../lib/wire/principal.ts";

const NOW = 1_000;
const ENTRY = { id: "1", name: "ann", role: "admin", created: 0, expires: 2 * NOW, by: "local" } as const;
const TOKEN: StoredToken = { ...ENTRY, hash: "" };
const ACCOUNT: StoredToken = { ...ENTRY, account: { epoch: "e" } };
const OIDC: OidcSettings = {
  issuer: "https://sso.test",
  keys: "",
  client: "virtx",
  claim: "groups",
  roles: { viewer: ["staff"], operator: [], admin: ["ops"] },
};

function roleOf(user: User, list: Partial<AccessList>): string | undefined {
  return currentUser(user, { tokens: [], revoked: [], ...list }, NOW)?.role;
}

Deno.test("currentUser follows a token by its ID", () => {
  const user = toUser(TOKEN);
  const cases = [[{}, "admin"], [{ role: "viewer" }, "viewer"], [{ id: "2" }], [{ expires: NOW }]] as const;
  for (const [change, role] of cases) assert.equal(roleOf(user, { tokens: [{ ...TOKEN, ...change }] }), role);
  assert.equal(roleOf(LOCAL_USER, {}), "admin");
});

Deno.test("currentUser ends a session in every way, and queued work only with its account's epoch", () => {
  const login = { token: "1", epoch: "e", session: "s", expires: NOW + 1, signer: { host: "h", issued: 5 } };
  const user = { ...toUser(ACCOUNT), login };
  const ended = (id: string) => [{ ...ENTRY, account: { epoch: "e", ended: [{ id, expires: NOW }] } }];
  const cases: [User, Partial<AccessList>, boolean, boolean][] = [
    [user, { tokens: ended("other") }, true, true],
    [user, { tokens: ended("s") }, false, true],
    [{ ...user, login: { ...login, expires: NOW } }, {}, false, true],
    [user, { revoked: [{ host: "h", until: 5 }] }, false, true],
    [user, { revoked: [{ host: "h", until: 4 }] }, true, true],
    [user, { tokens: [{ ...ENTRY, account: { epoch: "next" } }] }, false, false],
    [user, { tokens: [] }, false, false],
  ];
  for (const [who, change, ...expected] of cases) {
    const holds = (user: User): boolean => roleOf(user, { tokens: [ACCOUNT], ...change }) !== undefined;
    assert.deepEqual([holds(who), holds(withoutSession(who))], expected, JSON.stringify(change));
  }
});

Deno.test("currentUser judges an SSO user by today's groups of the same provider", () => {
  const user = personIn({ sub: "1", groups: ["ops", "staff", "choir"], amr: ["pwd"] }, OIDC);
  assert.deepEqual(user.login?.sso?.values, ["ops", "staff"]);
  assert.deepEqual(
    ["pwd", "otp"].map((method) => roleOf(user, { oidc: OIDC, loginRules: { ssoSecondFactor: [method] } })),
    ["admin", undefined],
  );
  const demoted = { ...OIDC, roles: { ...OIDC.roles, admin: [] } };
  const all = [
    OIDC,
    demoted,
    { ...OIDC, issuer: "https://other.test" },
    { ...OIDC, claim: "roles" },
    undefined,
  ];
  assert.deepEqual(all.map((oidc) => roleOf(user, { oidc })), [
    "admin",
    "viewer",
    undefined,
    undefined,
    undefined,
  ]);
});

Deno.test("seesAllOf compares what two scopes show, and ignores what they allow", () => {
  const blue = { private: true, custom: { name: "team", value: "blue" } };
  const widerThan: [VmScope, VmScope][] = [
    [{ name: "web*" }, blue],
    [blue, { ...blue, name: "web*" }],
    [{ private: true, name: "web*" }, { private: true, name: "web-a*" }],
    [{ hosts: ["a", "b"] }, { hosts: ["a"] }],
    [{}, { hosts: ["a"] }],
  ];
  const sees = (one: VmScope, other: VmScope) =>
    seesAllOf({ ...LOCAL_USER, scope: one }, { ...LOCAL_USER, scope: other });
  for (const [wide, narrow] of widerThan) {
    assert.deepEqual([sees(wide, narrow), sees(narrow, wide)], [true, false]);
  }
  assert.ok(sees({ ...blue, limits: { vms: 1 }, networks: [] }, blue));
  assert.ok(!sees(blue, { private: true, custom: { name: "team", value: "green" } }));
});

Deno.test("scopeDigest ignores what storing a scope changes, and nothing else", () => {
  const stored = { name: "a*", limits: { vms: 0, disk: 2 } };
  assert.equal(
    scopeDigest({ limits: { disk: 2, vms: 0 }, private: false, hosts: undefined, name: "a*" }),
    scopeDigest(stored),
  );
  const others = [undefined, {}, stored, { ...stored, networks: [] }, { ...stored, limits: { disk: 2 } }];
  assert.equal(new Set(others.map(scopeDigest)).size, others.length);
});
