// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { GuessablePasswords } from "../../../../lib/features/accounts/server/guessable_passwords.ts";
import {
  afterAttempt,
  isLocked,
  type LoginRecord,
  mergedRecord,
} from "../../../../lib/features/accounts/server/login_record.ts";
import { accountHosts, PASSWORD } from "./account_hosts.ts";

const WRONG = { kind: "unauthenticated" };
const BY_ROOT = { by: "local" };
type Site = Awaited<ReturnType<typeof accountHosts>>;

/** Has both hosts count wrong codes, the first ones without the cost of a password's hash. */
async function guessCodes(site: Site, id: string, count: number) {
  await site.virt1.logins.sessionsOf(site.virt1.users.get(id)); // reads the record again
  const record = await site.virt1.records.receive(mergedRecord(id));
  await site.virt1.records.receive({ ...record, failures: { count: count - 2, at: site.time.now } });
  await site.virt1.upkeep();
  for (const { logins } of [site.virt1, site.virt2]) {
    site.time.now += 60_000;
    await assert.rejects(logins.logIn("ada", { password: PASSWORD, passcode: "0" }, site.caller()), WRONG);
  }
}

async function problemsAt({ upkeep, health }: Site["virt1"]) {
  await upkeep();
  return health.conditions.map(({ code, subject, reason }) => `${code} ${subject}: ${reason}`);
}

Deno.test("four wrong codes after the right password are a problem that names the account, until a login", async () => {
  await using site = await accountHosts();
  const { virt1, virt2 } = site;
  const ada = await site.enrol("ada");
  await guessCodes(site, ada.account.id, 3);
  const notes: string[] = [];
  const caller = () => ({ ...site.caller(), audit: (note: string) => void notes.push(note) });
  await assert.rejects(virt2.logins.logIn("ada", { password: "a wrong guess", passcode: "0" }, caller()));
  assert.deepEqual([await problemsAt(virt2), notes], [[], []]);

  await assert.rejects(virt2.logins.logIn("ada", { password: PASSWORD, passcode: "0" }, caller()));
  assert.deepEqual(notes, ["the password was right, but the code was not accepted"]);
  assert.match(
    String(await problemsAt(virt2)),
    /^login_codes_wrong object:users\/ada: account "ada" got 4 wrong codes .* from 192\.0\.2\.\d+$/,
  );
  assert.partialDeepStrictEqual(await virt2.users.describe(ada.account), { wrong_codes: 4, locked: false });

  const { session } = await virt1.logins.logIn("ada", ada.next(), site.caller());
  assert.equal(session.wrongCodes, 4);
  await virt2.logins.sessionsOf(ada.account);
  assert.deepEqual(await problemsAt(virt2), []);
});

Deno.test("an account with 100 wrong codes opens only with a recovery code or a reset", async () => {
  await using site = await accountHosts();
  const { virt1, virt2 } = site;
  const ada = await site.enrol("ada");
  const logIn = (factors: ReturnType<typeof ada.next>) => virt2.logins.logIn("ada", factors, site.caller());
  await guessCodes(site, ada.account.id, 99);
  ada.next();
  await logIn(ada.next());

  await guessCodes(site, ada.account.id, 100);
  assert.match(String(await problemsAt(virt2)), /100 wrong codes .* only a recovery code or a reset/);
  for (const disabled of [true, false]) await virt1.users.update("ada", { disabled }, {});
  site.time.now += 86_400_000;
  await assert.rejects(logIn(ada.next()), WRONG);
  await logIn(ada.recovery(0));
  await logIn(ada.next());

  await guessCodes(site, ada.account.id, 100);
  const { code: invitation } = await virt1.users.reset("ada", { ...BY_ROOT, keepsSecondFactor: true }, {});
  assert.deepEqual(await problemsAt(virt1), []);
  await virt1.logins.enrol({ invitation, ...ada.next() }, site.caller());

  await guessCodes(site, ada.account.id, 100);
  const again = await site.accept((await virt1.users.reset("ada", BY_ROOT, {})).code);
  await logIn(again.next());
});

Deno.test("the count of wrong codes survives any merge of the records since one login", async () => {
  const session = (began: number) => ({
    id: `${began}`,
    epoch: "",
    began,
    expires: 1e9,
    host: "",
    address: "",
    client: "",
  });
  const start = afterAttempt(mergedRecord("ada"), { step: 1 }, session(1));
  const failures = fc.record({ count: fc.nat(200), at: fc.nat() });
  await fc.assert(
    fc.property(fc.array(failures, { minLength: 1 }), (all) => {
      const records = all.map((failures): LoginRecord => ({ ...start, failures }));
      const merged = mergedRecord("ada", ...records);
      assert.equal(merged.failures.count, Math.max(...all.map(({ count }) => count)));
      const recovered = afterAttempt(merged, { recovery: "a" }, session(2));
      assert.ok(!isLocked(mergedRecord("ada", ...records, recovered)));
    }),
    { seed: 1 },
  );
});

Deno.test("a new password must not be a common one, or be made of the site's words", async () => {
  const weak = "password1234 123456789012 1qaz2wsx3edc qwertyuiop123 P@ssw0rd2027! virtxd123456 " +
    "Administrator1 ｐａｓｓｗｏｒｄ１２３４ Lovelace2027! hv-zurich-01hv-zurich-01";
  const guessable = new GuessablePasswords();
  const names = ["ada.lovelace", "hv-zurich-01"];
  assert.deepEqual(weak.split(" ").filter((password) => !guessable.has(password, names)), []);
  const good = [
    PASSWORD,
    "another-password",
    "zwölf Zeichen!",
    "kT9#vq2Lm0xe",
    "日本語の長いパスワードですよね",
  ];
  assert.deepEqual(good.filter((password) => guessable.has(password, names)), []);

  await using site = await accountHosts();
  const { code } = await site.invite("ada");
  const refusal = { kind: "invalid", message: /password is too common/ };
  await assert.rejects(site.accept(code, "password1234"), refusal);
  const ada = await site.accept(code);
  const change = site.virt1.factors.changePassword(ada.account, ada.next(), "123456789012", site.caller());
  await assert.rejects(change, refusal);
});

Deno.test("a new phone replaces the old one with the password and a recovery code", async () => {
  await using site = await accountHosts();
  const { virt1: { factors, logins }, virt2 } = site;
  const ada = await site.enrol("ada");
  const { seed } = logins.offerSeed(ada.account);
  const replace = (given: ReturnType<typeof ada.next>, passcode = site.codeOf(seed)) =>
    factors.replaceAuthenticator(ada.account, given, { seed, passcode }, site.caller());
  site.time.now += 30_000;
  await assert.rejects(replace(ada.recovery(0), "0"), { message: /new_passcode is wrong/ });
  await assert.rejects(replace({ ...ada.recovery(0), password: "a wrong guess" }), { kind: "denied" });
  await replace(ada.recovery(0));
  assert.equal(await virt2.userOf(ada.token), undefined);
  const withNewPhone = () =>
    virt2.logins.logIn("ada", { password: PASSWORD, passcode: site.codeOf(seed) }, site.caller());
  await assert.rejects(withNewPhone(), WRONG, "that code has enrolled the phone");
  await assert.rejects(virt2.logins.logIn("ada", ada.next(), site.caller()), WRONG);
  await withNewPhone();
  assert.equal(await virt2.factors.recoveryCodesLeft(ada.account), 9);
});

Deno.test("renewed recovery codes replace the old ones, and leave the sessions as they are", async () => {
  await using site = await accountHosts();
  const { virt1: { factors }, virt2 } = site;
  const ada = await site.enrol("ada");
  const [passcode = ""] = await factors.renewRecoveryCodes(ada.account, ada.recovery(0), site.caller());
  assert.match(passcode, /^([a-z2-7]{4}-){5}[a-z2-7]{4}$/, "120 bits");
  assert.ok(await virt2.userOf(ada.token));
  assert.equal((await virt2.logins.sessionsOf(ada.account)).length, 1);
  assert.equal(await virt2.factors.recoveryCodesLeft(ada.account), 10);
  await assert.rejects(virt2.logins.logIn("ada", ada.recovery(1), site.caller()), WRONG);
  await virt2.logins.logIn("ada", { password: PASSWORD, passcode }, site.caller());
});

Deno.test("the link of a reset that keeps the second factor is useless without a code", async () => {
  await using site = await accountHosts();
  const { users, logins } = site.virt1;
  const ada = await site.enrol("ada");
  const keeping = { ...BY_ROOT, keepsSecondFactor: true };
  await site.invite("bob");
  await assert.rejects(users.reset("bob", keeping, {}), { message: /has no second factor to keep/ });
  const { code: invitation } = await users.reset("ada", keeping, {});
  await assert.rejects(logins.logIn("ada", ada.next(), site.caller()), WRONG);
  assert.partialDeepStrictEqual(await logins.prepare(invitation), { seed: "", keeps_second_factor: true });
  const password = "a new horse battery";
  const { seed } = logins.offerSeed(ada.account);
  const stranger = { invitation, password, passcode: site.codeOf(seed) };
  await assert.rejects(logins.enrol({ ...stranger, seed }, site.caller()), {
    message: /seed must be left out/,
  });
  await assert.rejects(logins.enrol(stranger, site.caller()), { message: /passcode is wrong/ });
  const { recoveryCodes } = await logins.enrol({ ...ada.next(), invitation, password }, site.caller());
  assert.deepEqual(recoveryCodes, []);
  await logins.logIn("ada", { ...ada.recovery(0), password }, site.caller());
});

Deno.test("strict codes work only in their own 30 s, and recovery codes end with the record of their use", async () => {
  await using site = await accountHosts();
  const { virt1, virt2 } = site;
  const ada = await site.enrol("ada");
  await virt1.users.setPolicy({ strict_codes: true }, {});
  await virt1.users.setPolicy({ second_factor: true }, {});
  const late = ada.next();
  const current = ada.next();
  await assert.rejects(virt1.logins.logIn("ada", late, site.caller()), WRONG);
  await virt1.logins.logIn("ada", current, site.caller());
  await virt1.logins.logIn("ada", ada.recovery(0), site.caller());

  await Deno.remove(site.dir.at(".virtxd/logins"), { recursive: true });
  await assert.rejects(virt2.logins.logIn("ada", ada.recovery(0), site.caller()), WRONG);
  await virt2.logins.logIn("ada", ada.next(), site.caller());
  assert.equal(await virt2.factors.recoveryCodesLeft(ada.account), 0);
});
