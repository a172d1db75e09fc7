// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { signList } from "../../../../lib/access/signed_list.ts";
import { restoredAccessNotice } from "../../../../lib/setup/restored_access.ts";
import { accountHosts } from "./account_hosts.ts";

const WRONG = { kind: "unauthenticated" };

Deno.test("a disabled account has no session, login or invitation until it is enabled", async () => {
  await using site = await accountHosts();
  const { virt1: { users }, virt2 } = site;
  const ada = await site.enrol("ada");
  const setDisabled = (disabled: boolean) => users.update("ada", { disabled }, {});
  await setDisabled(true);
  await users.update("ada", { role: "viewer" }, {});
  await users.endSessions("ada", {});
  assert.equal((await users.describe(users.get("ada"))).state, "disabled");
  assert.equal(await virt2.userOf(ada.token), undefined);
  await assert.rejects(virt2.logins.logIn("ada", ada.recovery(0), site.caller()), WRONG);
  await setDisabled(false);
  assert.equal(await virt2.userOf(ada.token), undefined);
  const { token } = await virt2.logins.logIn("ada", ada.recovery(0), site.caller());
  await setDisabled(false);
  assert.equal((await virt2.userOf(token))?.role, "viewer");

  await setDisabled(true);
  const { code } = await users.reset("ada", { by: "local" }, {});
  await assert.rejects(site.accept(code), { message: /is disabled/ });
  await setDisabled(false);
  await site.accept(code);
});

Deno.test("an administrator ends the sessions of one user or of all, and nothing else", async () => {
  await using site = await accountHosts();
  const { virt1: { users }, virt2 } = site;
  const ada = await site.enrol("ada");
  const bob = await site.enrol("bob");
  const invited = await site.invite("carl");
  await users.endSessions("ada", {});
  assert.equal(await virt2.userOf(ada.token), undefined);
  assert.ok(await virt2.userOf(bob.token));
  await users.endSessions(undefined, {});
  assert.equal(await virt2.userOf(bob.token), undefined);
  await virt2.logins.logIn("ada", ada.next(), site.caller());
  await site.accept(invited.code);
});

Deno.test("a deletion names what the person has made, also by a token, and revokes just that", async () => {
  await using site = await accountHosts();
  const { users, access } = site.virt1;
  const by = `ada#${(await site.invite("ada")).account.id}`;
  const token = async (name: string, by: string) => {
    site.time.now += 1_000;
    return (await access.createToken({ name, role: "admin", expires: site.time.now + 1e9, by })).text;
  };
  const kept = [await token("of-an-earlier-ci", "ci"), await token("other", "ada#0123456789ab")];
  const made = [await token("ci", by), await token("spare", "ci")];
  const bob = await users.invite({ name: "bob", role: "admin", by: "spare" }, {});
  await site.invite("carl");
  const carl = await users.reset("carl", { by }, {});
  await users.invite({ name: "dora", role: "admin", by }, {});
  const dora = await users.reset("dora", { by: "local" }, {});

  assert.equal(
    String((await users.delete("ada", { isDryRun: true }, true)).warning),
    'what "ada" has made stays valid: the tokens "ci", "spare" and the invitations for "bob", "carl"',
  );
  assert.match(
    String((await users.delete("ada", {})).warning),
    /has made ends too: the tokens "ci", "spare" and/,
  );
  assert.deepEqual([...kept, ...made].map((text) => !!access.userOf(text)), [true, true, false, false]);
  for (const { code } of [bob, carl]) await assert.rejects(site.accept(code), WRONG);
  assert.equal((await users.describe(users.get("bob"))).state, "expired");
  await site.accept(dora.code);
});

Deno.test("a revocation ends what the token has made, also past a token that is gone, and names what stays", async () => {
  await using site = await accountHosts();
  const { users, access } = site.virt1;
  const token = async (name: string, by: string) =>
    (await access.createToken({ name, role: "admin", expires: site.time.now + 1e9, by })).text;
  await token("stolen", "local");
  await token("between", "stolen");
  const heir = await token("heir", "between");
  const open = await users.invite({ name: "open", role: "admin", by: "between" }, {});
  const enrolled = await users.invite({ name: "enrolled", role: "admin", by: "between" }, {});
  await site.accept(enrolled.code);
  const ofPerson = await token("of-person", `enrolled#${enrolled.account.id}`);

  assert.match(String(await access.revokeToken("between", {}, true)), /stays valid: the token "heir"/);
  await token("between", "local");
  assert.equal(await access.revokeToken("between"), undefined, "a namesake has made nothing");
  assert.ok(access.userOf(heir));
  assert.equal(
    String(await access.revokeToken("stolen")),
    'what "stolen" has made ends too: the token "heir" and the invitation for "open"; ' +
      'the accounts that "stolen" has invited stay: "enrolled"',
  );
  assert.deepEqual([heir, ofPerson].map((text) => !!access.userOf(text)), [false, true]);
  await assert.rejects(site.accept(open.code), WRONG);
});

Deno.test("a line of tokens holds if the previous release has made or changed it", async () => {
  await using site = await accountHosts();
  const { access } = site.virt1;
  const token = (name: string, by: string) =>
    access.createToken({ name, role: "admin", expires: site.time.now + 1e9, by });
  const makeLine = async (): Promise<void> => {
    await token("stolen", "local");
    await token("between", "stolen");
    await token("heir", "between");
  };
  await makeLine();
  await access.list.change("", (list) => ({ ...list, makers: undefined }));
  await access.revokeToken("between", {}, true);
  assert.match(String(await access.revokeToken("stolen")), /ends too: the token "heir"/);

  await makeLine();
  const stored = JSON.parse(JSON.parse(access.list.signedText ?? "").list);
  assert.deepEqual(stored.loginRules.makers, access.list.current.makers, "only there does it keep them");
  await access.list.change("", (list) => ({
    ...list,
    tokens: list.tokens.filter(({ name }) => name !== "between"),
  }));
  assert.match(String(await access.revokeToken("stolen")), /ends too: the token "heir"/);
  assert.equal(access.list.current.makers, undefined);
});

Deno.test("the last administrator who can log in is warned of a demotion, a suspension and a deletion", async () => {
  await using site = await accountHosts();
  const { users } = site.virt1;
  const admin = (name: string) => users.invite({ name, role: "admin", by: "local" }, {});
  await site.accept((await admin("ada")).code);
  const bob = await admin("bob");
  const dryRun = { isDryRun: true };
  const warnings = async () =>
    [
      await users.update("ada", { role: "operator" }, dryRun),
      await users.update("ada", { disabled: true }, dryRun),
      (await users.delete("ada", dryRun)).warning,
      await users.update("ada", { role: "admin" }, dryRun),
    ].map((warning) => /"ada" is the last administrator/.test(String(warning)));
  assert.deepEqual(await warnings(), [true, true, true, false]);
  await site.accept(bob.code);
  assert.deepEqual(await warnings(), [false, false, false, false]);
  await users.update("bob", { disabled: true }, {});
  assert.deepEqual(await warnings(), [true, true, true, false]);
});

Deno.test("a restore says from which day the accounts are, unless the storage has survived", async () => {
  await using site = await accountHosts();
  const { users, access } = site.virt1;
  await users.invite({ name: "ada", role: "admin", by: "local" }, {});
  const credentials = site.virt1.credentials.current;
  const { key = "" } = await access.list.signer() ?? {};
  const signed = (number: number) => signList({ ...access.list.current, number }, credentials.cluster, key);
  const backup = { made: Date.UTC(2026, 11, 24, 12), access: signed(5) };
  const notice = (list: string | undefined, isCopy = false) =>
    restoredAccessNotice(backup, { list, isCopy }, credentials).join(" ");
  for (const text of [notice(undefined), notice("damaged"), notice(signed(4)), notice(signed(5), true)]) {
    assert.match(text, /are those of 2026-12-24, .* is not required\. The administrators' accounts: ada /);
  }
  assert.match(notice(signed(6), true), /as in the copy of \/vms/);
  assert.equal(notice(signed(5)) + notice(signed(6)), "");
});
