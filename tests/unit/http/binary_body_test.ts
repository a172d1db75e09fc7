// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { binaryBody } from "../../../lib/http/body.ts";

Deno.test("a binary body arrives as sent, and is refused if a client has encoded it as JSON", async () => {
  const read = (type: string) =>
    Array.fromAsync(
      binaryBody(
        new Request("http://localhost/", { method: "PUT", body: '"a"', headers: { "content-type": type } }),
      ),
      (chunk) => chunk.slice(), // freed at the next read
    );
  assert.deepEqual(await read("application/octet-stream"), [new TextEncoder().encode('"a"')]);
  await assert.rejects(read("application/json"), /not as JSON/);
});
