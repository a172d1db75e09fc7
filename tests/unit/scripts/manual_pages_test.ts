// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { MANUAL_PAGES, manualUrl } from "../../../lib/page/parts/manual_pages.ts";
import { renderPage } from "../../../scripts/build/manual.ts";
import { MANUAL, readPages } from "../../support/manual.ts";

const ORIGIN = "https://virt1.test";

Deno.test("every link of the rendered manual and of the web UI leads to a page and a heading", () => {
  const rendered = new Map(
    [...readPages()].filter(([path]) => path.startsWith(MANUAL))
      .map(([path, text]) => [`/manual${path.slice(MANUAL.length, -".md".length)}`, renderPage(text)]),
  );
  const links = Object.values(MANUAL_PAGES).map((page) => new URL(`/manual/${page}`, ORIGIN));
  for (const [path, html] of rendered) {
    assert.doesNotMatch(html, /<script|<style|<[a-z]+ [^>]*style=|&lt;!-- Generated/, path);
    const main = html.slice(html.indexOf("<main>"));
    for (const [, href = ""] of main.matchAll(/<a href="([^"]*)"/g)) links.push(new URL(href, ORIGIN + path));
  }
  assert.ok(links.length > 300);
  const broken = links.filter(({ origin, pathname, hash }) =>
    origin === ORIGIN && !rendered.get(pathname)?.includes(hash && ` id="${hash.slice(1)}"`)
  );
  assert.deepEqual(broken.map(String), []);
});

Deno.test("markup in the manual stays text", () => {
  const html = renderPage(
    "# <b>\n\n<script>alert(1)</script> [x](javascript:alert(1))\n\n| a |\n|--:|\n| b |",
  );
  assert.doesNotMatch(html, /<b>|<script|href="javascript|style=/);
});

Deno.test("a screen has the page of its tab, or else of its section", () => {
  const uuid = "3f2b8c1e-5d47-4a9b-8e60-7c1d2f3a4b5c";
  const paths = [
    `/ui/vms/${uuid}/snapshots`,
    `/ui/hosts/${uuid}`,
    "/ui/storage/new",
    "/ui/new",
    "/ui/toString",
  ];
  assert.deepEqual(paths.map(manualUrl), [
    "/manual/vms/snapshots",
    "/manual/cluster/hosts",
    "/manual/storage/overview",
    "/manual/cluster/web-ui",
    "/manual/cluster/web-ui",
  ]);
});
