// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Meter } from "../../../../lib/cli/apply/meter.ts";
import { replaced } from "../../../support/cli_in_process.ts";

Deno.test("progress is redrawn on a terminal, printed as lines in a log, and left out if quiet", () => {
  const shown = (isAddressable: boolean, quiet = false): string => {
    let text = "";
    let tick = () => {};
    using _ = replaced(globalThis, "setInterval", ((task: () => void) => void (tick = task)) as never);
    const write = (more: string) => void (text += more);
    const err = { isAddressable, write, line: (line: string) => write(`${line}\n`), shown: String };
    using meter = new Meter({ err, options: { quiet } } as never);
    meter.begin("Checking changes", 1_000);
    for (const _ of [1, 2]) {
      meter.advance();
      tick();
    }
    return text.replace(/, \d+s/g, "").replaceAll("\x1b", "^");
  };
  assert.equal(shown(false), "Checking changes: 1 of 1000\nChecking changes: 2 of 1000\n");
  assert.equal(shown(true), "Checking changes: 1 of 1000^[K\n^[1A\rChecking changes: 2 of 1000^[K\n");
  assert.equal(shown(false, true), "");
});
