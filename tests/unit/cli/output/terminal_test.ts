// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import stringWidth from "string-width";
import { Terminal } from "../../../../lib/cli/output/terminal.ts";
import { wrapTo } from "../../../../lib/cli/output/width.ts";

Deno.test("output that cannot be written is told once and keeps nothing from going on", () => {
  const failing = (error: Error) => {
    let calls = 0;
    const stream = {
      isTerminal: () => false,
      writeSync: (): number => {
        calls++;
        throw error;
      },
    };
    const terminal = new Terminal({ stream, colour: false, size: () => ({ columns: 0, rows: 0 }) });
    terminal.line("one");
    terminal.line("two");
    return { calls, isClosed: terminal.isClosed, why: terminal.failure?.message };
  };
  const full = Object.assign(new Error("No space left on device (os error 28)"), { code: "ENOSPC" });
  assert.deepEqual(failing(full), {
    calls: 1,
    isClosed: true,
    why: "Cannot write the output: no space left on the device",
  });
  assert.deepEqual(failing(new Deno.errors.BrokenPipe("x")), { calls: 1, isClosed: true, why: undefined });
});

Deno.test("a stream that is full for the moment is tried again", () => {
  let text = "";
  let calls = 0;
  const stream = {
    isTerminal: () => false,
    writeSync(bytes: Uint8Array) {
      if (++calls % 2 === 1) throw new Deno.errors.WouldBlock("full");
      text += new TextDecoder().decode(bytes.subarray(0, 2));
      return Math.min(2, bytes.length);
    },
  };
  new Terminal({ stream, colour: false, size: () => ({ columns: 0, rows: 0 }) }).line("abc");
  assert.equal(text, "abc\n");
});

Deno.test("wrapped lines fit, whatever they hold, and lose nothing but blanks", async () => {
  assert.deepEqual(wrapTo("No server answers:\n  http://a: refused, nobody there", 16, stringWidth), [
    "No server",
    "answers:",
    "  http://a:",
    "  refused,",
    "  nobody there",
  ]);
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme" }), fc.integer({ min: 2, max: 40 }), (text, width) => {
      // A character that is wider than the line fits nowhere.
      fc.pre([...new Intl.Segmenter().segment(text)].every(({ segment }) => stringWidth(segment) <= width));
      const lines = wrapTo(text.trimStart(), width, stringWidth);
      for (const line of lines) assert.ok(stringWidth(line) <= width, JSON.stringify(line));
      assert.equal(lines.join("").replaceAll(/\s/g, ""), text.replaceAll(/\s/g, ""));
    }),
  );
});
