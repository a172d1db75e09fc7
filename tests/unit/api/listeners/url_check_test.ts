// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { UrlCheck } from "../../../../lib/api/listeners/url_check.ts";

const PIECES = [
  "/",
  "\\",
  "localhost",
  "a",
  ":",
  "80",
  "99999",
  "[",
  "]",
  "::1",
  "@",
  "?",
  "#",
  "%",
  " ",
  "\t",
];

Deno.test("a URL is valid exactly if it can be parsed, whatever URLs came before it", async () => {
  const url = fc.array(fc.constantFrom(...PIECES), { maxLength: 6 }).map((all) => `http://${all.join("")}`);
  await fc.assert(
    fc.property(fc.array(fc.tuple(url, fc.constantFrom(...PIECES)), { minLength: 10 }), (urls) => {
      const check = new UrlCheck();
      for (const text of urls.flatMap(([first, more]) => [first, first + more])) {
        assert.equal(check.isValid(text), URL.canParse(text), text);
      }
    }),
  );
});
