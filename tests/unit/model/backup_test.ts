// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BACKUP_FIELDS, backupRuleOf } from "../../../lib/model/storage/backup.ts";
import { expiredBackups } from "../../../lib/model/storage/backup_retention.ts";
import { isGood, isTrusted, judgeBackup, latestThat } from "../../../lib/model/storage/backup_verdict.ts";
import { diskAt } from "../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

/**
 * @param words "b<a" builds on a. "!": it has a flaw. "*": somebody has asked for it. "+": protected. "?":
 * suspect
 */
function expired(words: string, keep: number): string {
  const backups = words.split(" ").map((word) => ({
    name: word[0] ?? "",
    scheduled: !word.includes("*"),
    taken: 0,
    protected: word.includes("+"),
    flaw: word.includes("!") ? "damaged" : "",
    doubt: word.includes("?") ? "differs" : undefined,
    vmdef: SMALL_VMDEF,
    disks: [{
      path: SMALL_VMDEF.osdisk.path,
      bytes: 1,
      physical: 1,
      why: "",
      parent: /<(.)/.exec(word)?.[1] ?? "",
    }],
  }));
  return expiredBackups(backups, { keep: { last: keep } }).map(({ name }) => name).join("");
}

Deno.test("a schedule deletes no backup that is needed, or that somebody has asked for", () => {
  assert.equal(expired("a b<a c d<c", 2), "ba");
  assert.equal(expired("a b<a c<b d", 2), "");
  assert.equal(expired("a b<a* c d", 1), "c");
  assert.equal(expired("a b! c!", 1), "cb");
  assert.equal(expired("a! b!", 1), "");
});

Deno.test("a protected backup stays with its bases, and takes the place of no other", () => {
  assert.equal(expired("a b<a+ c d", 1), "c");
  assert.equal(expired("a b c+", 1), "a");
});

Deno.test("a suspect backup expires, but takes the place of no good one", () => {
  assert.equal(expired("a b c? d? e?", 2), "c");
  assert.equal(expired("a? b? c d", 2), "ba");
});

Deno.test("judgeBackup gives each disk its state, and the backup the worst of them", () => {
  const backup = (hasData: boolean, settings = {}, faults = {}) => ({
    vmdef: { ...SMALL_VMDEF, osdisk: diskAt("os"), disks: [{ ...diskAt("data"), ...settings }] },
    disks: hasData ? [{ path: "os" }, { path: "data" }] : [{ path: "os" }],
    ...faults,
  });
  const cases = [
    [backup(true), "complete: complete complete"],
    [backup(false, { readonly: true }), "complete: complete"],
    [backup(false, { skip_backup: true }), "skipped: complete skipped"],
    [backup(false), "partial: complete partial"],
    [backup(false, {}, { doubt: "differs" }), "suspect: suspect partial"],
    [backup(true, {}, { doubt: "differs", flaw: "gone" }), "damaged: damaged damaged"],
  ] as const;
  for (const [one, expected] of cases) {
    const { state, disks } = judgeBackup(one);
    assert.equal(`${state}: ${disks.map(({ state }) => state).join(" ")}`, expected);
  }
  const all = cases.map(([one]) => one);
  assert.equal(latestThat(all, isGood, isTrusted), all[2]);
  assert.equal(latestThat(all.slice(3), isGood, isTrusted), all[3]);
  assert.equal(latestThat(all.slice(4), isGood, isTrusted), undefined);
});

Deno.test("a rule with values that are not valid has the defaults", () => {
  const rule = (every: string, keep: string) =>
    backupRuleOf([{ name: BACKUP_FIELDS.every, value: every }, { name: BACKUP_FIELDS.keep, value: keep }]);
  assert.deepEqual(rule("2h", "0"), { everyMs: 7_200_000, keep: 7, pool: "/vms" });
  assert.equal(rule("0m", "1"), undefined);
});
