// SPDX-License-Identifier: GPL-2.0-or-later
import { tryHostileHost } from "../lab/support/hostile_host.ts";
import {
  tryHostileDefinitionFiles,
  tryHostileJournalFiles,
  tryHostileTokenFiles,
} from "../support/hostile/hostile_files.ts";
import { tryHostileRecords } from "../support/hostile/hostile_records.ts";
import { tryHostileTexts } from "../support/hostile/hostile_texts.ts";
import { IS_LONG } from "../support/walk_length.ts";

// The same as tests/unit/hostile_input_test.ts and tests/lab/hostile_input_test.ts, with more of everything.

const TEXTS = IS_LONG ? 20_000 : 1_000;
const FILES = IS_LONG ? 700 : 120;
const RECORDS = IS_LONG ? 10_000 : 500;

Deno.test("hostile texts in definitions are refused, or kept as they are", async () => {
  await tryHostileTexts(TEXTS);
});

Deno.test("damaged files on the shared storage have no effect", async (t) => {
  await t.step("definitions", () => tryHostileDefinitionFiles(FILES));
  await t.step("unfinished changes", () => tryHostileJournalFiles(FILES));
  await t.step("who has access", () => tryHostileTokenFiles(FILES));
});

Deno.test("hostile records are not accepted", async () => {
  await tryHostileRecords(RECORDS);
});

// The lab test is its short form.
if (IS_LONG) {
  Deno.test("a real host refuses hostile texts, paths and images, or keeps them", async (t) => {
    await tryHostileHost(t, 1_000);
  });
}
