// SPDX-License-Identifier: GPL-2.0-or-later
/** From the first login to a protected site, in the browser alone. The shell only checks. */
import assert from "node:assert/strict";
import { Secret, TOTP } from "otpauth";
import type { Locator } from "playwright-core";
import { CliHost } from "../lab/support/cli_host.ts";
import { EXPORTS, startLabNas } from "../lab/support/lab_nas.ts";
import { startNetworkAgent } from "../lab/support/network_agent.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, pageLab, sees } from "../lab/support/page_lab.ts";
import { FAST_POLLING } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { SMTP_LOGIN, SmtpServer } from "../support/smtp_server.ts";

const CLICKS_MAX = 15;
const PASSWORD = "correct horse battery";
const COUNT_CLICKS = `addEventListener("click", (event) => event.isTrusted && countClick(), true)`;

Deno.test("Get started leads to nightly backups on a NAS, with a test mail, in 15 clicks", async (t) => {
  const step = dependentSteps(t);
  await using lab = await pageLab(1, false, {}, FAST_POLLING);
  const cli = await CliHost.set(lab.cluster);
  await using _agent = await startNetworkAgent(cli.host);
  using nas = await startLabNas([cli.host], ["/volume1/backups", "/volume1/vms"]);
  await using smtp = await SmtpServer.start({ address: nas.address });
  const page = await lab.visit(1);
  page.setDefaultTimeout(60_000);
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  const line = (title: string): Locator => page.locator(".checklist li").filter({ hasText: title });
  const isDone = (title: string): Promise<void> => sees(line(title), /^Done$/);
  let clicks = 0;
  await page.exposeFunction("countClick", () => clicks++);
  await page.addInitScript(COUNT_CLICKS);
  await page.reload();

  await step("the first account is set up in the browser that has signed in with a token", async () => {
    await page.getByLabel("Token").fill(await lab.tokenOf("first", "admin"));
    await button(page, "Sign in").click();
    await sees(page, "0 of 8 done");
    await ui.look("start-new");
    await ui.does("Create account", { "User name": "ada" }, "start-account");
    const seed = await page.locator("samp").getByText(/^[A-Z2-7]{32}$/).innerText();
    await page.getByLabel("Password", { exact: true }).fill(PASSWORD);
    await page.getByLabel("Password again").fill(PASSWORD);
    await page.getByLabel("Code", { exact: true }).fill(
      new TOTP({ secret: Secret.fromBase32(seed) }).generate(),
    );
    await button(page, "Set up account").click();
    await button(page, "I have saved them").click();
    await sees(line("Create your account"), "ada can sign in");
  });

  await step("a network, a NAS and a job each take one form", async () => {
    await ui.does("Add network", {}, "start-network");
    await isDone("Give VMs a network");
    const address = `${nas.address}:/volume1/backups`;
    const words = await ui.does("Add a NAS", { "NFS address": address }, "start-nas");
    assert.deepEqual(words, ["storage", "add", address, "--backups-only"]);
    await isDone("Add a place for backups");
    await ui.does("Schedule backups", {}, "start-job");
    await sees(line("Back up every night"), /to \/vms\/ds\/backups .* every 30 days/);
  });

  await step("a mail that is refused leaves no target, and the corrected one arrives", async () => {
    await ui.press("Set up mail");
    await ui.fill({
      "Your address": "ada@example.org",
      "Mail server": smtp.url,
      "User": SMTP_LOGIN.user,
      "Password": "wrong",
      "CA certificate": smtp.ca,
    });
    await ui.isRefused(/Invalid login/);
    await ui.look("start-mail");
    assert.deepEqual((await lab.api("GET /notify/targets")).items, []);
    await ui.submit({ Password: SMTP_LOGIN.password });
    assert.match(smtp.mails[0]?.text ?? "", /this is a test/i);
    await sees(line("Get alerts"), "Problems are sent to ada@example.org");
    assert.ok(clicks >= 12 && clicks <= CLICKS_MAX, `${clicks} clicks`);
    await line("Keep a second copy").scrollIntoViewIfNeeded();
    await ui.look("start-protected");
  });

  await step("the job backs a later VM up to the NAS, and starts a drill", async () => {
    await cli.must("virtx vm create web --cpu-model maximum --memory 32MiB --disk size=8MiB");
    await isDone("Launch your first VM");
    await cli.must("virtx backup job run nightly");
    await cli.shows(`find ${EXPORTS}/volume1/backups -name '*.qcow2'`, /qcow2/);
    // The host may have looked for a backup too early, and would wait 15 minutes unless the interval changes.
    await cli.must("virtx backup job set nightly --test-days 7");
    await cli.shows("virsh list --uuid", /^d2111000/m);
  });

  await step("a mail target moves to another server, which needs the password again", async () => {
    await using other = await SmtpServer.start({ address: nas.address, mode: "tls" });
    await assert.rejects(
      lab.api("PUT /notify/targets/{name}", { name: "mail", body: { url: other.url } }),
      /password.*entered again/,
    );
    await page.goto("/ui/settings/notifications");
    await ui.press("Edit mail");
    await ui.fill({ "Mail server": other.url, "CA certificate": other.ca });
    await sees(dialog, "A new server or login needs it again.");
    await ui.submit({ Password: SMTP_LOGIN.password }, "mail-edit");
    await ui.does("Test mail");
    assert.ok(other.mails.some(({ isLoggedIn }) => isLoggedIn));
  });

  await step("the form of a pool explains a wrong export, and the pool can be removed", async () => {
    await page.goto("/ui/storage");
    await ui.press("Add pool");
    await ui.fill({ "NFS address": `${nas.address}:/volume1/typo` });
    await ui.isRefused(/does not export \/volume1\/typo/);
    await ui.look("pool-nas-refused");
    await ui.submit({ "NFS address": `${nas.address}:/volume1/vms` });
    await ui.does("Remove /vms/ds/vms");
    assert.notEqual((await cli.sh("test -e /vms/ds/vms")).code, 0);
  });

  await step("the list can be hidden for good", async () => {
    await page.goto("/ui/");
    await button(page, "Hide this list").click();
    await page.reload();
    await ui.settled();
    assert.equal(await page.getByText("Get started").count(), 0);
  });

  await t.step("no script has failed, and axe has found nothing", () => lab.browser.assertBlameless());
});
