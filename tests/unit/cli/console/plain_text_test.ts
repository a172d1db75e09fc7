// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { plainText } from "../../../../lib/cli/console/plain_text.ts";

Deno.test("the log of a console cannot control the terminal that shows it", () => {
  const printed = "\x1bc\x1b[2J\x1b[1;32mok\x1b[0m\r\r\n1 %\r2 %\r\n\x1b]52;c;eA==\x07\u009b";
  assert.equal(plainText(new TextEncoder().encode(printed)), "ok\n1 %\n2 %\n52;c;eA==\\x07\\x9b");
});
