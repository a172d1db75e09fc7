// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { foreignWordsIn } from "../../support/foreign_words.ts";

/** What a page shows, without code, the equivalent commands and logs. */
const PROSE = `(() => {
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const texts = [];
  while (walker.nextNode()) {
    const { parentElement: parent, data } = walker.currentNode;
    if (parent.checkVisibility() && !parent.closest("code, pre, .command, .unadvised")) texts.push(data);
  }
  return texts.join(" ");
})()`;

/** Fails if a page shows a command, a flag, a path of the API or a raw time stamp. */
export async function assertPlainWords(page: Page): Promise<void> {
  // A message is transparent until its buttons have loaded.
  await page.locator(".unadvised").first().waitFor({ state: "detached" });
  assert.deepEqual(foreignWordsIn(await page.evaluate<string>(PROSE)), [], page.url());
}
