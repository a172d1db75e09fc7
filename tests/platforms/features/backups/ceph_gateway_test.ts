// SPDX-License-Identifier: GPL-2.0-or-later
/** Ceph's S3 gateway as an off-site target. */
import assert from "node:assert/strict";
import { Ceph, S3_USER } from "../../../../scripts/lab/ceph.ts";
import { hostname, password, target, targetSite } from "../../../long/features/backups/target_site.ts";
import { freePort } from "../../../support/free_port.ts";

Deno.test("Ceph's gateway: wrong keys and a full bucket are named, and lose nothing", async () => {
  await using site = await targetSite();
  await using ceph = await Ceph.start({ hostname, port: freePort() });
  const port = freePort();
  await ceph.gateway(hostname, port);
  const login = {
    url: `s3:http://${hostname}:${port}/far`,
    password,
    user: S3_USER.accessKey,
    key: S3_USER.secretKey,
  };
  await assert.rejects(site.add({ ...login, key: "typo" }), /access is denied/);
  await assert.rejects(site.add({ ...login, user: "typo" }), /access is denied/);
  assert.equal((await site.add(login)).created, true);
  await assert.rejects(site.add({ ...login, password: "typo" }), /password is wrong/);
  await site.roundTrip();
  const quota = (...args: string[]) =>
    ceph.run("radosgw-admin", "quota", ...args, "--quota-scope=bucket", "--bucket=far");
  await quota("set", "--max-size=5M");
  await quota("enable");
  await assert.rejects(site.roundTrip(), /no space is left, or a quota is reached/);
  assert.deepEqual([(await site.offsite.list(target)).length, (await site.backups.list()).length], [1, 2]);
  await quota("disable");
  await site.roundTrip();
  assert.deepEqual(await site.check(true), { removed: 1 });
});
