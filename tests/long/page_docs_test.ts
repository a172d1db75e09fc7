// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { DaemonProcess, daemonStorage } from "../support/daemon_process.ts";
import { operationsOf } from "../../lib/api/docs/openapi.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { ApiCluster } from "../support/api_cluster.ts";
import { sampleOf } from "../support/walk_length.ts";
import { Browser, signIn } from "../lab/support/browser.ts";
import { button, sees } from "../lab/support/page_lab.ts";

const answerIn = (page: Page) => page.getByRole("group", { name: "Response" });

Deno.test("the documentation can be searched, read and tried", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  await using browser = await Browser.start();
  const page = await (await browser.person(`https://${lab.host().address}:8080`)).newPage();
  const open = (place: string) => page.goto(`/docs#${place}`);
  const names = async () => (await cluster.vms(1)).map(({ fields }) => fields.name);

  await t.step("anybody can read it, and search for a field by keys", async () => {
    await open("");
    await sees(page, "The virtxd API");
    await browser.inspect(page, "docs-overview");
    await page.keyboard.press("/");
    await page.keyboard.type("lastrunstate");
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "List the VMs of the cluster" }).waitFor();
    await sees(page, "first, and then come back");
    await button(page, "Send").click();
    await sees(page, "Status 401");
  });

  await t.step("numbers have their names, and errors their codes", async () => {
    await open("shape-Runstate");
    await page.getByRole("row", { name: "4 running" }).waitFor();
    await open("shape-ErrorCode");
    await page.getByRole("row", { name: /^wrong_state 422/ }).waitFor();
    await browser.inspect(page, "docs-errors");
  });

  await t.step("with a session, a dry run is sent at once, and a change after a question", async () => {
    const user = { name: "ann", role: "operator", expires: Date.now() + 3_600_000 };
    await page.goto("/ui/");
    await signIn(page, (await cluster.daemon(1).json<{ token: string }>("POST", "/tokens", user)).token);
    await open("VmCreate");
    await sees(page, "It is sent as ann (operator).");
    await page.getByLabel("dry_run").selectOption("true");
    await button(page, "Send").click();
    await sees(answerIn(page), '"fits": true');
    await page.getByText(/^\d+ fields$/).first().click();
    await browser.inspect(page, "docs-create");
    await page.getByLabel("dry_run").selectOption("");
    await button(page, "Send").dblclick();
    await sees(page, "This changes the real cluster.");
    assert.deepEqual(await names(), []);
    await button(page, "Yes, send it").click();
    await sees(page, "Status 201");
    assert.deepEqual(await names(), ["web1"]);
  });

  await t.step("events are shown as they come, until they are stopped", async () => {
    await open("Events");
    await button(page, "Send").click();
    await sees(answerIn(page), "retry:");
    const [{ uuid } = assert.fail()] = await cluster.vms(1);
    await (await cluster.daemon(1).fetch(`/vms/${uuid}`, { method: "DELETE" })).body?.cancel();
    await sees(answerIn(page), `{"uuid":"${uuid}","removed":true}`);
    await button(page, "Stop").click();
    await button(page, "Stop").waitFor({ state: "detached" });
  });

  await t.step("each operation has a page that fits a phone", async () => {
    await page.setViewportSize({ width: 375, height: 740 });
    const operations = operationsOf(await cluster.daemon(1).json("GET", "/openapi.json"));
    for (const { operationId, summary } of sampleOf([...operations], 25)) {
      await page.evaluate(`location.hash = "${operationId}"`);
      await page.getByRole("heading", { name: summary, exact: true }).waitFor();
      assert.ok(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"), operationId);
    }
  });

  await t.step("a host that lets everybody in says so", async () => {
    await using insecure = await ApiCluster.start(1, { isInsecure: true });
    const other = await (await browser.person(insecure.host(0).url)).newPage();
    await other.goto("/docs#VmList");
    await sees(other, "Anyone who can reach this host controls all VMs");
  });

  browser.assertBlameless();
});

Deno.test("the manual has a search, a sidebar and page contents", async (t) => {
  await using root = await daemonStorage({ forExecutable: true });
  await using daemon = DaemonProcess.spawn(root, [], [], EXECUTABLE);
  await using browser = await Browser.start();
  const person = await browser.person(new URL(await daemon.ready()).origin);
  person.setDefaultTimeout(60_000);
  const requests: string[] = [];
  person.on("request", (request) => requests.push(new URL(request.url()).pathname));
  const page = await person.newPage();
  const sidebar = page.getByRole("navigation", { name: "Manual" });
  const field = page.getByRole("combobox", { name: "Search the manual" });

  await t.step("the sidebar leads to a page, and the contents to a heading", async () => {
    await page.goto("/manual/");
    await sidebar.getByText("Virtual machines").click();
    await sidebar.getByRole("link", { name: "Snapshots" }).click();
    await page.getByRole("navigation", { name: "On this page" }).getByText("Scheduled snapshots").click();
    await page.waitForURL("/manual/vms/snapshots#scheduled-snapshots");
    assert.equal(await sidebar.locator("[aria-current]").textContent(), "Snapshots");
    assert.ok(!requests.includes("/manual/search.json"), "reading does not load the searchable text");
  });

  await t.step("the diagrams are shown", async () => {
    await page.goto("/manual/choose-a-setup");
    const widths = await page.evaluate<number[]>(
      "[...document.querySelectorAll('main img')].map((image) => image.naturalWidth)",
    );
    assert.deepEqual(widths.map((width) => width > 0), [true, true, true, true, true, true]);
    await browser.inspect(page, "manual-setups");
  });

  await t.step("the search says when it cannot load, and then works by keyboard", async () => {
    await page.route("**/search.json", (route) => route.abort());
    await page.keyboard.press("/");
    await page.keyboard.type("x");
    await sees(page, "Cannot load the manual");
    await page.unroute("**/search.json");
    await page.keyboard.type("ylophone");
    await sees(page, "No page has all of these words.");
    await page.keyboard.press("Control+k");
    await page.keyboard.type("redfish");
    await page.getByRole("option").nth(1).waitFor();
    await browser.inspect(page, "manual-search");
    await page.keyboard.press("Escape");
    await page.getByRole("listbox").waitFor({ state: "hidden" });
    await page.keyboard.press("ArrowDown");
    const second = await page.getByRole("option").nth(1).getAttribute("href") ?? assert.fail();
    await page.keyboard.press("ArrowDown");
    await page.keyboard.press("Enter");
    await page.waitForURL(second);
  });

  await t.step("a phone reaches the sidebar, the contents and the results", async () => {
    await page.setViewportSize({ width: 375, height: 740 });
    await page.goto("/manual/vms/snapshots");
    await sidebar.waitFor({ state: "hidden" });
    await page.getByRole("main").getByText("On this page").click();
    await page.getByRole("main").getByRole("link", { name: "Scheduled snapshots" }).first().click();
    await page.waitForURL("/manual/vms/snapshots#scheduled-snapshots");
    await button(page, "Pages").click();
    await browser.inspect(page, "manual-sidebar");
    await page.setViewportSize({ width: 375, height: 740 });
    await sidebar.getByRole("link", { name: "Migration" }).click();
    await page.waitForURL("/manual/vms/migration");
    await field.fill("glossary");
    await page.getByRole("option").first().click();
    await page.waitForURL("/manual/glossary");
  });

  await t.step("Ctrl-K in the web UI opens a page of the manual in another tab", async () => {
    await page.setViewportSize({ width: 1440, height: 900 });
    requests.length = 0;
    await page.goto("/ui/");
    await button(page, "Find or do anything").waitFor();
    await page.keyboard.press("Control+k");
    const palette = page.getByRole("dialog").getByRole("combobox");
    await palette.waitFor();
    assert.ok(!requests.includes("/manual/search.json"), "the palette loads it only for a query");
    await palette.fill("glossary");
    await sees(page, "Manual: Glossary");
    await browser.inspect(page, "manual-palette");
    const [tab] = await Promise.all([person.waitForEvent("page"), page.keyboard.press("Enter")]);
    await tab.waitForURL("/manual/glossary");
  });

  browser.assertBlameless();
});
