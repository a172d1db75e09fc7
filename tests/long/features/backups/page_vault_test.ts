// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { installServingGuest } from "../../../lab/support/lab_daemon.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { sees } from "../../../lab/support/page_lab.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";

const VAULTS = "/ui/backups/vaults";

Deno.test("a vault is set up in the web UI, boots what it holds, and runs it when the site is lost", async (t) => {
  await using sites = await TwoSites.up();
  await using browser = await Browser.start();
  const open = async (n: number) => {
    const body = { name: "ann", role: "admin", expires: Date.now() + 86_400_000 };
    const { token } = await sites.hosts.daemon(n).json<{ token: string }>("POST", "/tokens", body);
    const page = await (await browser.person(`https://${sites.desk(n).host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, token);
    return new PageJobs(t, browser, page);
  };
  const source = await open(1);
  const vault = await open(2);
  const desk = sites.desk(1);
  await installServingGuest(desk.host, "/vms/ds/web.qcow2");
  const create = "virtx vm create -q --cpu-model maximum --net bridge=br0 --name";
  await desk.must(
    `${create} web --memory 384MiB --disk path=/vms/ds/web.qcow2,man=managed && virtx vm backup web`,
  );

  let invitation = "";
  await source.job("an invitation", VAULTS, async () => {
    await source.does("Invite a vault", { Name: "cellar" }, "invite-vault");
    invitation = /virtx vault add \S+ \S+ \S+/.exec(await source.page.getByRole("dialog").innerText())?.[0] ??
      "";
    assert.ok(invitation);
  });

  await vault.job("the schedule pulls, and a drill boots the backup", VAULTS, async () => {
    await vault.does("Become a vault", { Invitation: invitation, Name: "berlin" }, "add-source");
    await sites.desk(2).shows("virtx vault vms berlin", /web .* passed/);
    await sites.desk(2).must("virtx backup screenshot web web.png && head -c 4 web.png | grep -qa PNG");
    assert.ok(
      (await vault.does("Edit berlin", { "Keep monthly": "12" }, "edit-source")).includes("--keep-monthly"),
    );
    await vault.does("Pull berlin");
    await vault.press("Show VMs berlin");
    await sees(vault.page, /^Passed/);
    await vault.look("vaults");
  });

  await vault.job("an alert, and the restore", VAULTS, async () => {
    await desk.must("virtx backup delete web --all --yes");
    await vault.does("Pull berlin");
    await vault.press("Show VMs berlin");
    await sees(vault.page, /no longer has any backup/);
    await vault.look("vault-alert");
    await vault.page.goto("/ui/backups/list");
    await sees(vault.page, /^From berlin/);
    await vault.press("Restore web");
    await sees(vault.page, /would run twice/);
    await vault.page.getByRole("dialog").getByLabel(/^Type /).fill("web");
    await vault.submit({ "Live restore: run it while its disks are copied": true }, "restore-from-vault");
    await sites.desk(2).shows("virtx vm list", /web .*running/);
  });
});
