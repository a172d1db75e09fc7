// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { buildSummary } from "../../../../lib/features/report/model/summary.ts";
import { summaryHtml } from "../../../../lib/features/report/model/summary_mail.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { addressTowards } from "../../../support/smtp_server.ts";
import { TROUBLED_WEEK } from "../../../support/summary_examples.ts";
import { CliHost } from "../../support/cli_host.ts";
import { button, pageLab, problemLine, sees } from "../../support/page_lab.ts";

Deno.test("the web UI groups and mutes problems, and sets what a target gets", async (t) => {
  await using lab = await pageLab(1);
  const { api, browser } = lab;
  const desk = await CliHost.set(lab.cluster);
  await desk.must(`set -e
    for vm in a b c; do virtx vm create -q --name $vm --memory 64MiB --disk size=1MiB; virtx vm isolate $vm; done`);
  const page = await lab.signedIn(1, "ann", "admin");
  const dialog = page.getByRole("dialog");
  const submit = async (label: string) => {
    await button(dialog, label).click();
    await dialog.waitFor({ state: "hidden" });
  };
  const notes = async () =>
    (await api("GET /problems")).items.filter(({ code }) => code === "vm_isolated").map(({ muted }) =>
      muted?.note
    );
  const lines = problemLine(page, "vm_isolated");

  await t.step("three VMs are one row, and are muted together", async () => {
    await button(lines, "Show all 3").waitFor();
    assert.equal(await lines.count(), 1);
    await button(lines, "Show all 3").click();
    await button(lines, "Mute all").click();
    await dialog.getByLabel("Note").fill("<b>forensics</b>");
    await browser.inspect(page, "mute-form");
    await submit("Mute");
    assert.deepEqual(await notes(), Array(3).fill("<b>forensics</b>"));
    await sees(lines, /Muted until .* by ann: <b>forensics<\/b>/);
    await browser.inspect(page, "muted-problems");
    await button(lines, "Unmute all").click();
    await submit("Unmute");
    assert.deepEqual(await notes(), Array(3).fill(undefined));
  });

  await t.step("a heartbeat is added, and a mail target's reminders and summary are turned off", async () => {
    const address = await addressTowards(desk.host.address);
    let calls = 0;
    await using service = Deno.serve(
      { hostname: address, port: 0, onListen() {} },
      () => new Response(`${++calls}`),
    );
    await api("POST /notify/targets", {
      body: { name: "ops", url: `smtp://${address}:9`, to: ["ops@example.org"], only: ["ha_*"] },
    });
    await page.goto("/ui/settings/notifications");
    await button(page, "Add notification target").click();
    await dialog.getByLabel("Name").fill("alive");
    await dialog.getByLabel("Type").selectOption("heartbeat");
    await dialog.getByLabel("URL").fill(`http://${address}:${service.addr.port}/ping`);
    await browser.inspect(page, "heartbeat-form");
    await submit("Add target");
    await until("a heartbeat", () => calls || undefined, 120_000);
    await sees(page, "reminders every 1d, weekly summary");
    await browser.inspect(page, "targets");
    await button(page, "Edit ops").click();
    await dialog.getByLabel("Repeat critical problems every").first().fill("");
    await dialog.getByLabel("Send a summary each Monday").uncheck();
    await browser.inspect(page, "target-edit");
    await submit("Save");
    assert.partialDeepStrictEqual((await api("GET /notify/targets")).items, [
      { heartbeat: 300 },
      { remind: 0, summary: false },
    ]);
  });

  await t.step("the weekly summary fits a phone", async () => {
    const mail = await page.context().newPage();
    await mail.setContent(summaryHtml(buildSummary(TROUBLED_WEEK), "virt1"));
    await browser.inspect(mail, "weekly-summary");
  });
  browser.assertBlameless();
});
