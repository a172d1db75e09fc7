// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delay } from "../../../../lib/std/delay.ts";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { FAST_POLLING, TestLab } from "../../../lab/support/test_lab.ts";
import { S3_LOGIN, S3Server } from "../../support/s3_server.ts";

Deno.test("the web UI sets a target's lock, a remote's trash and a pool for backups", async (t) => {
  await ensureOnly(silentProgress, ["restic", "rclone"]);
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await using s3 = await S3Server.start(`${lab.lab.record.subnet}.1`);
  await using cluster = await LabCluster.start(lab);
  await using browser = await Browser.start();
  const desk = await CliHost.set(cluster);
  const body = { name: "ann", role: "admin", expires: Date.now() + 86_400_000 };
  const { token } = await cluster.daemon(1).json<{ token: string }>("POST", "/tokens", body);
  const page = await (await browser.person(`https://${desk.host.address}:8080`)).newPage();
  await page.goto("/");
  await signIn(page, token);
  const ui = new PageJobs(t, browser, page);
  const field = async (list: string, name: string): Promise<string> =>
    (await desk.must(`virtx ${list} -o 'template={${name}}'`)).trim();

  await ui.job("a locked target", "/ui/backups/targets", async () => {
    await s3.createBucket("locked", true);
    await s3.setDefaultRetention("locked", "COMPLIANCE", 30);
    await s3.must("PUT", "locked/first", "The server takes long for its first object.");
    const words = await ui.does("Add backup target", {
      "Name": "far",
      "Repository": `s3:${s3.origin}/locked`,
      "Access key ID": S3_LOGIN.user,
      "Secret key": S3_LOGIN.key,
      "Encryption password": "horse 16",
      "Repeat the password": "horse 16",
      "Object Lock in days": "14",
    }, "target-lock");
    assert.match(words.join(" "), /--lock 14d/);
    await ui.does("Edit far", { "Object Lock in days": "30" });
    assert.equal(await field("backup target list", "lockdays"), "30");
  });

  await ui.job("a deleted backup", "/ui/backups/targets", async () => {
    await desk.must(`virtx vm create --name web --memory 64MiB --disk size=2MiB && virtx vm backup web &&
      virtx backup target upload far web && virtx backup delete web --all --yes`);
    const time = new Date().toISOString().slice(0, 19);
    await delay(2_000);
    await desk.must("virtx backup target set far --lock 0 && virtx backup target forget far web --all --yes");
    await ui.press("Browse far");
    await page.getByText("No backups yet").waitFor();
    await ui.fill({ "As of": time }, page.locator("main"));
    assert.match((await ui.does(/^Fetch web/, {}, "fetch-as-of")).join(" "), /--as-of/);
    assert.match(await desk.must("virtx backup verify web"), /1 backup verified/);
  });

  await ui.job("a remote's trash", "/ui/replication/remotes", async () => {
    await ui.does("Invite a server", { "Name": "a", "Trash in days": "14" }, "invite-trash");
    await page.keyboard.press("Escape");
    assert.equal(await field("remote list", "trashdays"), "14");
    assert.match((await ui.does("Edit a", { "Trash in days": "" })).join(" "), /--trash 0d/);
    assert.equal(await field("remote list", "trashdays"), "0");
  });

  await ui.job("a pool for backups", "/ui/storage", async () => {
    await desk.must("mkdir /vms/ds/safe && mount -t tmpfs safe /vms/ds/safe");
    await ui.does(
      "Add pool",
      { "Type": "files", "Mount point": "/vms/ds/safe", "Only for backups": true },
      "pool-backups",
    );
    assert.equal(await field("storage get safe", "backups_only"), "true");
  });
});
