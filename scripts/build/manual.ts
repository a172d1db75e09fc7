// SPDX-License-Identifier: GPL-2.0-or-later
import { gzipSync } from "node:zlib";
import MarkdownIt from "markdown-it";
import { MANUAL_FILE, type ManualIndex } from "../../lib/api/browser/manual.ts";
import { concatBytes } from "../../lib/std/bytes.ts";

/**
 * Renders the manual into one file, which lib/api/browser/manual.ts serves. A file for each page would slow
 * down every start of the self-extracting executable, which checks all of its files.
 * @param root the directory with the sources
 */
export async function packManual(root: string, directory: string): Promise<void> {
  const index: Record<string, ManualIndex[string]> = {};
  const pages: Uint8Array[] = [];
  let end = 0;
  for (const path of await pagesBelow(`${root}/lib/docs`)) {
    const page = gzipSync(renderPage(await Deno.readTextFile(`${root}/lib/docs/${path}.md`)), { level: 9 });
    index[path] = [end, end += page.length];
    pages.push(page);
  }
  const head = new TextEncoder().encode(`${JSON.stringify(index)}\n`);
  await Deno.writeFile(`${directory}/${MANUAL_FILE}`, concatBytes([head, ...pages]));
}

/** Their paths without `.md`, sorted so that builds are reproducible. */
async function pagesBelow(directory: string): Promise<readonly string[]> {
  const paths: string[] = [];
  for await (const { name, isDirectory } of Deno.readDir(directory)) {
    if (isDirectory) {
      paths.push(...(await pagesBelow(`${directory}/${name}`)).map((path) => `${name}/${path}`));
    } else if (name.endsWith(".md")) paths.push(name.slice(0, -".md".length));
  }
  return paths.sort();
}

/** A page as a document without scripts or inline styles. HTML in the source stays text. */
export function renderPage(source: string): string {
  const markdown = new MarkdownIt();
  const tokens = markdown.parse(source.replaceAll(/^<!--.*-->$/gm, ""), {});
  const anchors = new Map<string, number>();
  let title = "";
  for (const [at, token] of tokens.entries()) {
    // Columns are aligned by inline styles.
    if (token.type === "th_open" || token.type === "td_open") token.attrs = null;
    // It may scroll, which has to work by keyboard too.
    if (token.type === "table_open") token.attrSet("tabindex", "0");
    if (token.type === "heading_open") {
      const text = tokens[at + 1]?.content ?? "";
      title ||= text.replaceAll("`", "");
      token.attrSet("id", anchorOf(text, anchors));
    }
    for (const link of token.children?.filter(({ type }) => type === "link_open") ?? []) {
      link.attrSet("href", String(link.attrGet("href")).replace(/^([^:#]+)\.md(?=#|$)/, "$1"));
    }
  }
  const body = markdown.renderer.render(tokens, markdown.options, {}).replaceAll(
    "<pre>",
    '<pre tabindex="0">',
  );
  return `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${markdown.utils.escapeHtml(title)} · virtxd</title>
<link rel="icon" href="/ui/files/icon.svg">
<link rel="stylesheet" href="/ui/files/page.css">
<link rel="stylesheet" href="/ui/files/manual.css">
</head>
<body class="manual">
<header class="top">
<a class="brand" href="/ui/"><img src="/ui/files/icon.svg" alt="" width="26" height="26">virtxd</a>
<nav aria-label="Documentation"><a href="/manual/">Contents</a><a href="/docs">API</a></nav>
</header>
<main>
${body}</main>
</body>
</html>
`;
}

/** The anchor that GitHub gives a heading, since the pages link to those. @param seen counts repetitions */
function anchorOf(heading: string, seen: Map<string, number>): string {
  const anchor = heading.toLowerCase().replaceAll(/[^\w -]/g, "").replaceAll(" ", "-");
  const count = seen.get(anchor) ?? 0;
  seen.set(anchor, count + 1);
  return count === 0 ? anchor : `${anchor}-${count}`;
}
