// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { LargeBody } from "../../../lib/http/large_body.ts";
import { concatBytes } from "../../../lib/std/bytes.ts";

Deno.test("answers with the same bytes share their pieces, and no piece keeps all of the bytes", async () => {
  const bytes = Uint8Array.from({ length: 600_000 }, (_, at) => at % 251);
  const send = () => Array.fromAsync(new LargeBody(bytes).stream());
  const [first, second, third] = [await send(), await send(), await send()];
  for (const pieces of [first, second, third]) {
    assert.deepEqual(concatBytes(pieces), bytes);
    assert.ok(pieces.every(({ buffer }) => buffer.byteLength < bytes.length));
  }
  assert.ok(third.every((piece, at) => piece === second[at]));
});
