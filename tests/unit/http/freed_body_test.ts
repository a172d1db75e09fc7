// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { Compression } from "../../../lib/http/compression.ts";
import { respondAndFree } from "../../../lib/http/respond.ts";

Deno.test("a shared body is freed only after its last answer, whether that is compressed or not", async () => {
  const text = "metric 1\n".repeat(100_000);
  const request = new Request("http://localhost/", { headers: { "accept-encoding": "gzip" } });
  for (const order of [[true, false], [false, true]]) {
    const bytes = new TextEncoder().encode(text);
    const answers = order.map((isPacked) => ({ isPacked, plain: respondAndFree(bytes, "text/plain") }));
    for (const { isPacked, plain } of answers) {
      assert.equal(bytes.length, text.length);
      const sent = await (await new Compression().apply(request, plain, () => isPacked)).bytes();
      assert.equal(new TextDecoder().decode(isPacked ? gunzipSync(sent) : sent), text);
    }
    assert.equal(bytes.length, 0);
  }
});
