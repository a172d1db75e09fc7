// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { NotRfb, RfbInput } from "../../../lib/http/rfb_input.ts";

const ascii = (text: string) => [...new TextEncoder().encode(text)];
const filled = (count: number) => Array<number>(count).fill(3); // the type of a message that passes

const LOOKING = [[0, ...filled(19)], [2, 0, 0, 2, ...filled(8)], [2, 0, 0, 0], [3, ...filled(9)]];
const ACTING = [
  [4, ...filled(7)],
  [5, ...filled(5)],
  [6, 0, 0, 0, 0, 0, 0, 5, ...filled(5)],
  [6, 0, 0, 0, 255, 255, 255, 252, ...filled(4)],
  [250, 0, 1, 2],
  [251, 0, 3, 3, 3, 3, 1, 0, ...filled(16)],
  [255, 0, 0, 1, ...filled(8)],
  [255, 1, 0, 0],
  [255, 1, 0, 2, ...filled(6)],
];

Deno.test("of a viewer that only looks, only requests for pictures pass, however the bytes are cut", async () => {
  const handshakes = fc.constantFrom(ascii("RFB 003.003\n"), [...ascii("RFB 003.008\n"), 1]);
  const messages = fc.array(fc.constantFrom(...LOOKING, ...ACTING));
  await fc.assert(
    fc.property(
      handshakes,
      messages,
      fc.integer({ min: 1, max: 40 }),
      fc.boolean(),
      (begin, sent, size, isViewOnly) => {
        const input = new RfbInput({ isViewOnly });
        const bytes = Uint8Array.from([...begin, 0, ...sent.flat()]);
        const passed = [];
        for (let at = 0; at < bytes.length; at += size) {
          passed.push(
            ...input.filter(bytes.subarray(at, at + size)),
          );
        }
        const allowed = sent.filter((message) => !isViewOnly || LOOKING.includes(message));
        assert.deepEqual(passed, [...begin, 1, ...allowed.flat()]);
      },
    ),
  );
});

Deno.test("a version or a message that QEMU might read differently is refused", () => {
  for (const sent of [ascii("RFB 003.+03\n"), ascii("GET / HTTP/1.1"), [...ascii("RFB 003.003\n"), 1, 77]]) {
    assert.throws(() => new RfbInput({ isViewOnly: true }).filter(Uint8Array.from(sent)), NotRfb);
  }
});
