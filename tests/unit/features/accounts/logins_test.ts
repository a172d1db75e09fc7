// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readPasscode } from "../../../../lib/features/accounts/server/passcodes.ts";
import { run } from "../../../support/run.ts";
import { accountHosts, PASSWORD } from "./account_hosts.ts";

const WRONG = { kind: "unauthenticated", message: /^The name, the password or the code is wrong/ };

Deno.test("a TOTP code matches the vectors of RFC 6238, also typed in groups", () => {
  const secret = { seed: "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", recovery: [] };
  assert.deepEqual(readPasscode("287 082", secret, 59_000), { step: 1 });
  assert.deepEqual(readPasscode("081804", secret, 1_111_111_109_000), { step: 0x23523ec });
  assert.deepEqual(readPasscode("081804", secret, 1_111_111_139_000), { step: 0x23523ec });
  for (const wrong of ["", "81804", "0818040", "08180é"]) {
    assert.equal(readPasscode(wrong, secret, 1_111_111_109_000), undefined);
  }
  assert.equal(readPasscode("081804", secret, 1_111_111_169_000), undefined);
});

Deno.test("a login at one host is valid at another, for 12 hours", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada", "zwölf Zeichen!".normalize("NFC"));
  const factors = { ...ada.next(), password: "zwölf Zeichen!".normalize("NFD") };
  const { token } = await site.virt2.logins.logIn("ada", factors, site.caller());
  assert.partialDeepStrictEqual(await site.virt1.userOf(token), {
    name: `ada#${ada.account.id}`,
    role: "operator",
  });
  assert.equal(await site.virt1.userOf(token.slice(0, -4) + "AAAA"), undefined);
  assert.equal(await site.virt1.userOf("vxs_nonsense"), undefined);
  site.time.now += 12 * 3_600_000;
  assert.equal(await site.virt1.userOf(token), undefined);
});

Deno.test("a failed login does not say which of the name, password and code is wrong", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada");
  await site.invite("invited");
  const right = ada.next();
  const attempts = [
    ["nobody", right],
    ["invited", right],
    ["ada", { ...right, password: "another password" }],
    ["ada", { ...right, passcode: "" }],
  ] as const;
  await Promise.all(
    attempts.map(([name, factors]) =>
      assert.rejects(site.virt1.logins.logIn(name, factors, site.caller()), WRONG)
    ),
  );
  await site.virt1.logins.logIn("ada", right, site.caller());
});

Deno.test("a code works once, even if two hosts get it at the same time", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada");
  const usedToEnrol = { password: PASSWORD, passcode: site.codeOf(ada.seed) };
  await assert.rejects(site.virt2.logins.logIn("ada", usedToEnrol, site.caller()), WRONG);
  const recovery = { password: PASSWORD, passcode: ada.recovery(0).passcode.toUpperCase() };
  for (const factors of [ada.next(), recovery]) {
    const outcomes = await Promise.allSettled(
      [site.virt1, site.virt2].map(({ logins }) => logins.logIn("ada", factors, site.caller())),
    );
    assert.deepEqual(outcomes.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  }
  assert.equal(await site.virt2.factors.recoveryCodesLeft(ada.account), 9);
});

Deno.test("a code used at a host that is cut off fails there after a restart, and later at all", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada");
  const factors = ada.recovery(0);
  await site.virt2.logins.logIn("ada", ada.next(), site.caller());
  Object.assign(site.virt2.storage, { isHung: true, reachesOthers: false });
  await site.virt2.logins.logIn("ada", factors, site.caller());
  site.virt2.restart();
  await assert.rejects(site.virt2.logins.logIn("ada", factors, site.caller()), WRONG);
  site.virt2.storage.isHung = false;
  await site.virt2.upkeep();
  await assert.rejects(site.virt1.logins.logIn("ada", factors, site.caller()), WRONG);
  assert.equal((await site.virt1.logins.sessionsOf(ada.account)).length, 3);
});

Deno.test("failures delay their own address, and no other", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada");
  const right = ada.next();
  const stranger = site.caller();
  const guess = (name: string) =>
    site.virt1.logins.logIn(name, { ...right, password: "a wrong guess" }, stranger);
  for (const name of ["ada", "nobody"]) {
    for (let count = 0; count < 4; count++) await assert.rejects(guess(name), WRONG);
    await assert.rejects(guess(name), { kind: "too_many_requests", message: /try again in 2 s/ });
  }
  await site.virt1.logins.logIn("ada", right, site.caller());
});

Deno.test("guessed codes delay the account at all hosts, but a recovery code still gets in", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada");
  const right = ada.next();
  for (let count = 0; count < 4; count++) {
    await assert.rejects(
      site.virt1.logins.logIn("ada", { ...right, passcode: "12345" }, site.caller()),
      WRONG,
    );
  }
  await assert.rejects(site.virt2.logins.logIn("ada", right, site.caller()), WRONG);
  await site.virt2.logins.logIn("ada", ada.recovery(3), site.caller());
  await site.virt2.logins.logIn("ada", right, site.caller());
});

Deno.test("many failed logins are a problem until they stop", async () => {
  await using site = await accountHosts();
  const { logins, health, upkeep } = site.virt1;
  const guess = () => logins.logIn("root", { password: "toor", passcode: "" }, site.caller());
  await Promise.all(Array.from({ length: 20 }, () => assert.rejects(guess(), WRONG)));
  assert.deepEqual(health.conditions.map(({ code }) => code), ["login_failures"]);
  site.time.now += 600_000;
  await upkeep();
  assert.deepEqual(health.conditions, []);
});

Deno.test("an invitation works once, for three days, and is no token", async () => {
  await using site = await accountHosts();
  const used = { kind: "unauthenticated", message: /was used or has expired/ };
  const first = await site.invite("ada");
  assert.equal(await site.virt1.userOf(first.code), undefined);
  await assert.rejects(site.accept(first.code, "too short"), { message: /at least 12 characters/ });
  const outcomes = await Promise.allSettled([site.accept(first.code), site.accept(first.code)]);
  assert.deepEqual(outcomes.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  await assert.rejects(site.accept(first.code), used);
  const second = await site.invite("bob");
  site.time.now += 3 * 86_400_000;
  await assert.rejects(site.accept(second.code), used);
  assert.equal((await site.virt1.users.describe(second.account)).state, "expired");
});

Deno.test("a session ends alone, with all others, or with a new password", async () => {
  await using site = await accountHosts();
  const { virt1: { logins }, virt2 } = site;
  const ada = await site.enrol("ada");
  const second = await logins.logIn("ada", ada.next(), site.caller());
  await logins.endSession(ada.account, (await virt2.userOf(ada.token))?.session);
  assert.equal(await virt2.userOf(ada.token), undefined);
  assert.ok(await virt2.userOf(second.token));
  await assert.rejects(logins.endSession(ada.account, "0123456789ab"), { kind: "not_found" });
  await logins.endSession(ada.account, undefined);
  assert.equal(await virt2.userOf(second.token), undefined);

  const third = await logins.logIn("ada", ada.next(), site.caller());
  const password = "a new horse battery";
  await assert.rejects(
    site.virt1.factors.changePassword(ada.account, { ...ada.next(), password }, password, site.caller()),
    {
      kind: "denied",
    },
  );
  await site.virt1.factors.changePassword(ada.account, ada.next(), password, site.caller());
  assert.equal(await virt2.userOf(third.token), undefined);
  await assert.rejects(virt2.logins.logIn("ada", ada.next(), site.caller()), WRONG);
  await virt2.logins.logIn("ada", { ...ada.next(), password }, site.caller());
});

Deno.test("the sessions of a removed host are refused", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada");
  const { token } = await site.virt2.logins.logIn("ada", ada.next(), site.caller());
  assert.ok(await site.virt1.userOf(token));
  await site.virt1.access.revokeHost(site.virt2.hostUuid);
  assert.equal(await site.virt1.userOf(token), undefined);
  assert.ok(await site.virt1.userOf(ada.token));
});

Deno.test("a reset ends the old credentials, and a namesake inherits nothing", async () => {
  await using site = await accountHosts();
  const { virt1: { users }, virt2 } = site;
  const ada = await site.enrol("ada");
  const { code } = await users.reset("ada", { by: "local" }, {});
  assert.equal(await virt2.userOf(ada.token), undefined);
  await assert.rejects(virt2.logins.logIn("ada", ada.next(), site.caller()), WRONG);
  const again = await site.accept(code);
  const before = await virt2.userOf(again.token);
  await assert.rejects(
    virt2.logins.logIn("ada", ada.recovery(0), site.caller()),
    WRONG,
  );

  await users.delete("ada", {});
  assert.deepEqual(site.virt1.secrets.items, []);
  const namesake = await site.enrol("ada");
  assert.equal(await virt2.userOf(again.token), undefined);
  const after = await virt2.userOf(namesake.token);
  assert.ok(before && after && before.name !== after.name);
});

Deno.test("accounts and tokens share their names, but not their commands", async () => {
  await using site = await accountHosts();
  const { access, users } = site.virt1;
  const token = (name: string) =>
    access.createToken({ name, role: "admin", expires: site.time.now + 1e6, by: "local" });
  const ada = await site.enrol("ada");
  await token("ci");
  await assert.rejects(token("ada"), { message: 'Cannot create token "ada": a user has this name' });
  await assert.rejects(site.invite("ci"), { message: 'Cannot create user "ci": a token has this name' });
  await assert.rejects(access.revokeToken("ada"), { code: "no_such_token" });
  await assert.rejects(users.delete("ci", {}), { code: "no_such_user" });
  await users.reset("ada", { by: "local" }, { isDryRun: true });
  await users.delete("ada", { isDryRun: true });
  await users.update("ada", { role: "operator", scope: { name: "web*", limits: { disk: 1 } } }, {});
  const user = await site.virt2.userOf(ada.token);
  assert.ok(user);
  assert.equal(user.scope?.name, "web*");
  assert.ok(access.countsSnapshots(user));
});

Deno.test("the storage has no password, hash, seed or recovery code in plain text", async () => {
  await using site = await accountHosts();
  const ada = await site.enrol("ada");
  await site.virt2.logins.logIn("ada", ada.recovery(0), site.caller());
  const secret = JSON.parse((await site.virt1.secrets.reveal(([item]) => item))?.value ?? "");
  const patterns = [PASSWORD, ada.seed, secret.password.hash, ...secret.recovery, ...ada.recoveryCodes];
  const stored = await run("grep", "-rh", "", site.dir.path);
  assert.ok(stored.includes(ada.account.id));
  assert.deepEqual(patterns.filter((pattern) => stored.includes(pattern)), []);
});

Deno.test("a code works once, whichever hosts have lost their storage", async () => {
  await using site = await accountHosts();
  const { virt1, virt2 } = site;
  const ada = await site.enrol("ada");
  const usedAt = async (first: typeof virt1, second: typeof virt1, index: number) => {
    await first.logins.logIn("ada", ada.recovery(index), site.caller());
    await assert.rejects(second.logins.logIn("ada", ada.recovery(index), site.caller()), WRONG);
  };
  virt2.storage.isHung = true;
  await usedAt(virt1, virt2, 0);
  await usedAt(virt2, virt1, 1);
  virt1.storage.isHung = true;
  await usedAt(virt1, virt2, 2);
});

Deno.test("a login ignores case and spaces, and old accounts that differ in case keep their names", async () => {
  await using site = await accountHosts();
  const { logins, access } = site.virt1;
  const ada = await site.enrol("ada");
  for (const typed of ["Ada", "ada ", " ＡＤＡ"]) {
    assert.equal((await logins.logIn(typed, ada.next(), site.caller())).account.id, ada.account.id);
  }
  await assert.rejects(site.invite("Ada"), { code: "token_exists", message: /there is a user "ada"/ });

  const twin = await site.enrol("twin");
  await access.list.change("As an earlier version allowed", (list) => ({
    ...list,
    tokens: list.tokens.map((token) => token.name === "twin" ? { ...token, name: "Ada" } : token),
  }));
  assert.equal((await logins.logIn("Ada ", twin.next(), site.caller())).account.id, twin.account.id);
  assert.equal((await logins.logIn("ada", ada.next(), site.caller())).account.id, ada.account.id);
});
