// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Browser, signIn } from "../../../lab/support/browser.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import type { TwoSites } from "../../../lab/support/two_sites.ts";
import { pairVault } from "../../../lab/support/vault_sites.ts";

const SERVERS = "/ui/servers/overview";

/** Steps in which one login shows two servers. They need sites without tokens, and leave b a vault. */
export async function visitSharedServer(
  t: Deno.TestContext,
  sites: TwoSites,
  browser: Browser,
): Promise<void> {
  const a = sites.desk(1);
  const b = sites.desk(2);
  const originOf = (n: number): string => `https://${sites.desk(n).host.address}:8080`;
  await a.must("virtx vm create --name blog --memory 64MiB --disk size=2MiB --start");
  await b.must("virtx vm create --name shop --memory 64MiB --disk size=2MiB --start");
  const person = await browser.person(originOf(1), originOf(2));
  const page = await person.newPage();
  await page.goto("/");
  await signIn(page, (await a.must("virtx token create ann --role admin")).trim());
  const jobs = new PageJobs(t, browser, page);
  const openConsole = async (): Promise<void> => {
    await page.goto(
      await page.getByRole("link", { name: "Open the VNC console" }).evaluate((link) => Object(link).href),
    );
    await page.locator("main.open canvas").first().waitFor();
  };

  await jobs.job("sharing this server", "/ui/replication/remotes", async () => {
    await jobs.does("Share b", { "Highest role of its users": "Viewer" }, "share");
    await b.must("virtx remote update a --share operator");
    await page.getByText("Ours: up to operator there").waitFor();
    await jobs.look("remotes-shared");
  });

  await jobs.job("one click into the other, under the same name and the lower role", SERVERS, async () => {
    await jobs.press("shop");
    await page.waitForURL((url) => url.origin === originOf(2) && url.hash === "");
    await page.getByText(/ann@a-\w{6} · operator/).first().waitFor();
    await openConsole();
    assert.match(await b.must("virtx audit -o json"), /"ann@a-\w{6}"/);
  });

  await jobs.job("the way back keeps the first session", originOf(2) + SERVERS, async () => {
    await jobs.press("blog");
    await page.waitForURL((url) => url.origin === originOf(1));
    await page.getByText("ann · admin").first().waitFor();
    assert.equal(await a.must("virtx token list -o name"), "ann\n");
  });

  await t.step("a server that becomes a vault signs its visitors out, and cannot be shared", async () => {
    await pairVault(sites);
    await b.shows("virtx token list -o json", /^\[\]/);
    await sites.refuses(1, "virtx remote login b", /not shared/);
    await sites.refuses(2, "virtx remote update a --share viewer", /is a vault/);
  });

  await t.step("a scoped token sees no remote", async () => {
    const token = (await b.must("virtx token create team --role operator --custom team=red")).trim();
    for (const [method, path] of [["GET", "/remote-overview"], ["POST", "/remotes/a/login"]]) {
      const request = `-X ${method} -H 'Authorization: Bearer ${token}' ${originOf(2)}${path}`;
      assert.match(await b.must(`curl --silent --insecure ${request}`), /"denied"/);
    }
  });

  await person.close();
}
