// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { ManualSection } from "../../../lib/model/manual_section.ts";
import { MANUAL_PAGES, manualUrl } from "../../../lib/page/parts/manual_pages.ts";
import { ManualSearch } from "../../../lib/page/manual/search.ts";
import { renderManual } from "../../../scripts/build/manual.ts";
import { renderDocument } from "../../../scripts/build/manual/layout.ts";
import { parsePage } from "../../../scripts/build/manual/markdown.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { MANUAL } from "../../support/manual.ts";

const ORIGIN = "https://virt1.test";
const SCRIPT = '<script type="module" src="/ui/files/manual.js"></script>';
const FILES = await renderManual(`${ROOT}/${MANUAL}`);
const SECTIONS: ManualSection[] = JSON.parse(FILES.get("search.json") ?? "");
const SEARCH = await ManualSearch.of(SECTIONS);

Deno.test("every link of the rendered manual and of the web UI leads to a page and a heading", () => {
  const rendered = new Map([...FILES].map(([path, content]) => [`/manual/${path}`, content]));
  const links = [...Object.values(MANUAL_PAGES), ...SECTIONS.map(({ path }) => path)]
    .map((page) => new URL(`/manual/${page}`, ORIGIN));
  for (const [path, html] of rendered) {
    if (path.endsWith(".json")) continue;
    assert.doesNotMatch(
      html.replace(SCRIPT, ""),
      /<script|<style|<[a-z]+ [^>]*style=|&lt;!-- Generated/,
      path,
    );
    for (const [, href = ""] of html.matchAll(/<(?:a href|img src)="(?!\/ui\/|\/docs")([^"]*)"/g)) {
      links.push(new URL(href, ORIGIN + path));
    }
  }
  assert.ok(links.length > 300);
  const broken = links.filter(({ origin, pathname, hash }) =>
    origin === ORIGIN && !rendered.get(pathname)?.includes(hash && ` id="${hash.slice(1)}"`)
  );
  assert.deepEqual(broken.map(String), []);
});

Deno.test("markup in the manual stays text", () => {
  const page = parsePage(
    "# <b>\n\n<script>alert(1)</script> [x](javascript:alert(1))\n\n| a |\n|--:|\n| b |\n\n## <b>\n\n## $'",
  );
  const chapters = [{ title: "<b>", pages: [{ path: '"><b>', label: "<b>", topics: "" }] }];
  const html = renderDocument("page", page, chapters).replace(SCRIPT, "");
  assert.doesNotMatch(html, /<b>|<script|href="javascript|style=/);
  assert.equal(html.split("<table").length, 2);
});

Deno.test("the sidebar lists every page once, and marks the current one in an open chapter", () => {
  const pages = [...FILES.keys()].filter((path) => !path.includes(".") && path !== "README");
  const sidebar = /<nav id="sidebar"[^]*?<\/nav>/.exec(FILES.get("storage/iscsi") ?? "")?.[0] ?? "";
  const listed = Array.from(sidebar.matchAll(/href="\/manual\/([^"]+)"/g), ([, path]) => path);
  assert.deepEqual(listed.sort(), pages.sort());
  assert.match(sidebar, /<details open><summary>Storage<.*aria-current="page">iSCSI</);
  assert.equal(sidebar.match(/ open>|aria-current/g)?.length, 2);
});

Deno.test("the search has the page that answers a question among its first three results", () => {
  const answers = {
    "snapshots": "vms/snapshots",
    "snapshto": "vms/snapshots",
    "How do I restore a single file?": "vms/restore",
    "live migr": "vms/migration",
    "GPU": "vms/passthrough",
    "ldap": "security/authentication",
    "IPMI": "cluster/fencing",
    "terraform": "reference/opentofu",
    "vmware": "vms/move-in",
    "uninstall": "plain-libvirt",
    "bond": "cluster/networking",
    "jumbo frames": "cluster/networking",
    "IPv6 only": "cluster/networking",
    "intel amd": "vms/hardware",
    "KSM": "vms/hardware",
    "database backup": "vms/databases",
    "two servers": "choose-a-setup",
  };
  for (const [query, page] of Object.entries(answers)) {
    const found = SEARCH.find(query, 3).map(({ url }) => url.replace(/#.*/, ""));
    assert.ok(found.includes(`/manual/${page}`), `${query}: ${found}`);
  }
  assert.deepEqual(SEARCH.find("xylophone", 3), []);
});

Deno.test("a search result quotes the text around its matching words", async () => {
  const text = `${"before ".repeat(30)}two Leases, one lease ${"after ".repeat(30)}end`;
  const search = await ManualSearch.of([{ path: "a#b", page: "A", heading: "B", topics: "", text }]);
  const [hit] = search.find("lease", 1);
  assert.deepEqual([hit?.url, hit?.title], ["/manual/a#b", "A › B"]);
  assert.match(hit?.excerpt.join("|") ?? "", /^… (before )+two \|Leases\|, one \|lease\| (after )+…$/);
});

Deno.test("the search takes any text as a query", async () => {
  const query = fc.oneof(
    fc.string(),
    fc.constantFrom("__proto__", "constructor", "(", "the", "İ", "日本語", "\ud800"),
  );
  await fc.assert(fc.property(query, (text) => SEARCH.find(text, 5).length <= 5), { seed: 1, numRuns: 100 });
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
