// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { readPages } from "../support/manual.ts";

const ROOT = new URL("../../", import.meta.url);
/** Where citations are looked for. manual_test.ts checks the links between pages. */
const DIRECTORIES = ["lib/", "scripts/", "tests/"];
/** These tests have made-up citations. */
const EXEMPT = [import.meta.url, import.meta.resolve("./manual_test.ts")];
const PAGES = [...readPages()];

/** A page of the project, and which part of it: `protocol.md §2`, `protocol.md §1, "List filters"`. */
const CITATION = /(?<![\w/.}-])([\w-]+\.md)`?(?: §(\d+))?(?:, "([^"\n]+)")?/g;

async function* sources(directory: URL): AsyncGenerator<URL> {
  for await (const entry of Deno.readDir(directory)) {
    const url = new URL(entry.name + (entry.isDirectory ? "/" : ""), directory);
    if (entry.isDirectory) yield* sources(url);
    else if (entry.name.endsWith(".ts") && !EXEMPT.includes(url.href)) yield url;
  }
}

/** The text of a page that is named in a file: beside it, or in the manual. */
async function pageOf(name: string, file: URL): Promise<string | undefined> {
  return await Deno.readTextFile(new URL(name, file)).catch(() =>
    PAGES.find(([path]) => path.endsWith(`/${name}`))?.[1]
  );
}

/** A source file that a page names, or something in the source: `vm/service.ts`, `ROUND_MS`. */
const SOURCE = /`(?:([\w/]+\.ts)|#?([A-Za-z]\w+))`/g;

Deno.test("every file and name that architecture.md mentions is in the source", async () => {
  const files = new Map<string, string>();
  for await (const file of sources(new URL("lib/", ROOT))) {
    if (file.href.endsWith(".ts")) {
      files.set(file.href.slice(ROOT.href.length + "lib/".length), await Deno.readTextFile(file));
    }
  }
  const paths = [...files.keys()];
  const words = new Set([...files.values()].flatMap((text) => text.match(/\w+/g) ?? []));
  const page = await Deno.readTextFile(new URL("lib/docs/internals/architecture.md", ROOT));
  const wrong: string[] = [];
  let seen = 0;
  for (const [citation, path, word] of page.matchAll(SOURCE)) {
    seen++;
    const isThere = path === undefined
      ? word !== undefined && words.has(word)
      : path.includes("/")
      ? files.has(path) || path.startsWith("tests/") && existsSync(new URL(path, ROOT))
      : paths.some((known) => known.endsWith(`/${path}`));
    if (!isThere) wrong.push(citation);
  }
  assert.ok(seen > 30, `${seen}`);
  assert.deepEqual(wrong, []);
});

Deno.test("every citation of a page of the project leads to an existing section", async () => {
  const wrong: string[] = [];
  let seen = 0;
  for (const directory of DIRECTORIES) {
    for await (const file of sources(new URL(directory, ROOT))) {
      const text = await Deno.readTextFile(file);
      for (const [citation, name = "", section, title] of text.matchAll(CITATION)) {
        seen++;
        const page = await pageOf(name, file);
        const where = `${file.href.slice(ROOT.href.length)}: ${citation}`;
        if (page === undefined) wrong.push(`${where}: there is no such page`);
        else if (section !== undefined && !page.includes(`\n## ${section}. `)) {
          wrong.push(`${where}: it has no section ${section}`);
        } else if (title !== undefined && !page.includes(`\n### ${title}\n`)) {
          wrong.push(`${where}: it has no part of that name`);
        }
      }
    }
  }
  assert.ok(seen > 50, `${seen}`);
  assert.deepEqual(wrong, []);
});
