// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { until } from "../../../scripts/lab/until.ts";
import { foreignWordsIn } from "../../support/foreign_words.ts";

/**
 * What a page shows, without code, the equivalent commands and logs. Undefined while a message is still
 * transparent, because its buttons have not loaded.
 */
const PROSE = `(() => {
  if (document.querySelector(".unadvised")) return undefined;
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const texts = [];
  while (walker.nextNode()) {
    const { parentElement: parent, data } = walker.currentNode;
    if (parent.checkVisibility() && !parent.closest("code, pre, .command")) texts.push(data);
  }
  return { text: texts.join(" ") };
})()`;

/** Fails if a page shows a command, a flag, a path of the API or a raw time stamp. */
export async function assertPlainWords(page: Page): Promise<void> {
  const read = () => page.evaluate<{ text: string } | undefined>(PROSE);
  const { text } = await until("the messages on the page to load", read, 30_000);
  assert.deepEqual(foreignWordsIn(text), [], page.url());
}
