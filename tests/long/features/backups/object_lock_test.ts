// SPDX-License-Identifier: GPL-2.0-or-later
/** S3 Object Lock and --as-of against SeaweedFS. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { delay } from "../../../../lib/std/delay.ts";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { CONTROL, jobSite, track } from "../../../unit/features/backups/server/job_site.ts";
import { S3_LOGIN, S3Server } from "../../support/s3_server.ts";

const DAY_MS = 86_400_000;
const target = "far";
const pool = "/vms";
const BUCKET = "locked";

Deno.test("a locked S3 target outlasts the deletion of everything", async (t) => {
  const step = dependentSteps(t);
  await ensureOnly(silentProgress, ["restic", "rclone"]);
  await using s3 = await S3Server.start();
  await using site = await jobSite();
  const offsite = await site.backupService.offsite();
  const { targets } = offsite;
  const vm = await site.create("web");
  const loginTo = (path: string) => ({ url: `s3:${s3.origin}/${path}`, password: "horse", ...S3_LOGIN });
  const login = loginTo(`${BUCKET}/site+a`);
  const contents = new Map<string, Buffer>();
  const warnings: string[] = [];

  const upload = async (): Promise<string> => {
    site.pass(1);
    const data = randomBytes(4 << 20);
    await Deno.writeFile(site.host.shared.at("/vms/ds/web.raw"), data);
    const { name } = await site.backups.take(vm, { pool, full: true, exclude: [], deadline: 1 });
    await offsite.upload({ target, vm, name }, { ...CONTROL, warn: (text) => warnings.push(String(text)) });
    contents.set(name, data);
    return name;
  };
  /** The earliest end among the current objects, by the server and by the target's record. */
  const assertLocked = async (days: number): Promise<void> => {
    const needed = (await s3.versions(BUCKET)).filter(({ key, isLatest }) =>
      isLatest && !key.includes("locks/")
    );
    assert.ok(needed.some(({ key }) => key.endsWith("/config")) && needed.length >= 6);
    const earliest = Math.min(...await Array.fromAsync(needed, (one) => s3.retainedUntil(BUCKET, one)));
    assert.ok(earliest > Date.now() + (days + 1) * DAY_MS && earliest < Date.now() + (days + 8) * DAY_MS);
    assert.equal((await targets.list())[0]?.lockeduntil, earliest);
  };
  const problems = async (): Promise<string> => {
    await site.backupService.maintainTargets(track);
    return site.problems();
  };
  /** Servers keep times in whole seconds. */
  const instant = async (): Promise<number> => {
    await delay(1_100);
    const now = Date.now();
    await delay(1_100);
    return now;
  };

  await step("--lock is refused unless the bucket locks for that long in compliance mode", async () => {
    const add = (to: typeof login) => targets.add(target, to, { lockdays: 30 }, "");
    await s3.createBucket("plain", false);
    await s3.createBucket(BUCKET, true);
    await assert.rejects(add(loginTo("plain")), /no Object Lock/);
    await assert.rejects(add(loginTo("absent")), /NoSuchBucket/);
    await assert.rejects(add({ ...login, key: "typo" }), /SignatureDoesNotMatch/);
    await assert.rejects(add(login), /no Object Lock with a default/);
    await s3.setDefaultRetention(BUCKET, "GOVERNANCE", 30);
    await assert.rejects(add(login), /governance mode/);
    await s3.setDefaultRetention(BUCKET, "COMPLIANCE", 2);
    await assert.rejects(add(login), /only 2 days/);
    assert.deepEqual([await targets.list(), await s3.versions(BUCKET)], [[], []]);
  });

  await step("--as-of is refused where the past would look like the present", async () => {
    await targets.add("plain", loginTo("plain"), {}, "");
    await assert.rejects(offsite.list("plain", undefined, Date.now()), /no earlier versions/);
    await assert.rejects(targets.set("plain", { lockdays: 1 }), /no Object Lock/);
    await targets.remove("plain");
  });

  await step("a lock that is set later reaches the objects that were there", async () => {
    await targets.add(target, login, { keep: { last: 1 } }, "");
    await upload();
    await s3.setDefaultRetention(BUCKET, "COMPLIANCE", 30);
    await targets.set(target, { lockdays: 30 });
    assert.equal((await targets.list())[0]?.lockeduntil, 0);
    assert.equal(await problems(), "");
    await assertLocked(30);
  });

  await step("an upload locks what it has added", async () => {
    await upload();
    await assertLocked(30);
    assert.deepEqual(warnings, []);
  });

  await step("neither retention nor forget deletes a backup within its lock", async () => {
    assert.deepEqual(await targets.check(target, { all: true, prune: true }), { removed: 0 });
    await assert.rejects(targets.forget(target, vm, [...contents.keys()][0] ?? ""), /locked for 30 days/);
    await assertLocked(30);
  });

  await step("a weakened bucket is a problem, and its objects are locked anyway", async () => {
    await s3.setDefaultRetention(BUCKET, "COMPLIANCE", 1);
    await upload();
    assert.match(warnings.join(), /may not be locked.*only 1 days/);
    assert.match(await problems(), /cannot be kept locked.*only 1 days/);
    await assert.rejects(targets.check(target, { all: false, prune: false }), /only 1 days/);
    assert.equal((await targets.list())[0]?.lockeduntil, 0);
    await s3.setDefaultRetention(BUCKET, "COMPLIANCE", 30);
    await targets.check(target, { all: false, prune: false });
    assert.equal(await problems(), "");
    await assertLocked(30);
  });

  const before = await instant();

  await step("an administrator who lifts the lock and deletes raises a problem", async () => {
    await targets.set(target, { lockdays: 0 });
    assert.deepEqual(await targets.check(target, { all: false, prune: true }), { removed: 0 });
    for (const name of contents.keys()) await targets.forget(target, vm, name);
    await targets.check(target, { all: false, prune: true });
    assert.deepEqual(await offsite.list(target), []);
    assert.match(await problems(), /deleted from target "far" within its lock \(3 since/);
    assert.equal((await offsite.list(target, undefined, before)).length, 3);
  });

  await step("the key can only add markers and newer versions", async () => {
    for (const { key, id, isLatest } of await s3.versions(BUCKET)) {
      if (key.includes("locks/")) continue;
      assert.equal((await s3.send("DELETE", `${BUCKET}/${key}?versionId=${id}`)).status, 403, key);
      if (key.includes("/data/")) await s3.must("PUT", `${BUCKET}/${key}`, "garbage");
      else if (isLatest) await s3.must("DELETE", `${BUCKET}/${key}`);
    }
    await assert.rejects(offsite.list(target), /no repository/);
  });

  await site[Symbol.asyncDispose]();

  await step("a new host restores every backup from the URL, the key and the password", async () => {
    await using fresh = await jobSite();
    const there = await fresh.backupService.offsite();
    const versions = await s3.versions(BUCKET);
    await assert.rejects(there.targets.add(target, login, {}, ""), /was deleted at .*--as-of/);
    await assert.rejects(there.targets.add(target, login, {}, "", { asOf: 1_000 }), /no repository/);
    assert.equal((await there.targets.add(target, login, {}, "", { asOf: before })).created, false);
    assert.deepEqual((await there.list(target, undefined, before)).map(({ name }) => name), [
      ...contents.keys(),
    ]);
    for (const [name, data] of contents) {
      await there.fetch({ target, vm, pool, name, asOf: before });
      const { bytes } = await fresh.backups.read({ vm, name, disk: 0 }, { offset: 0, length: data.length });
      assert.ok(data.equals(bytes), name);
    }
    assert.deepEqual(await s3.versions(BUCKET), versions);
  });
});
