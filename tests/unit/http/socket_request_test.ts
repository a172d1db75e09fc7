// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ApiClient } from "../../../lib/http/client.ts";
import { isConnectFailure } from "../../../lib/posix/reason.ts";
import { writeAll } from "../../../lib/std/bytes.ts";
import { TempDir } from "../../support/temp_dir.ts";

const encode = (text: string) => new TextEncoder().encode(text);

/** Runs a client while a server answers its connection with these pieces, and hangs up. */
async function answered<T>(pieces: readonly Uint8Array[], ask: (socket: string) => Promise<T>): Promise<T> {
  await using dir = await TempDir.create();
  using listener = Deno.listen({ transport: "unix", path: dir.at("api.sock") });
  const serving = listener.accept().then(async (accepted) => {
    using connection = accepted;
    await connection.read(new Uint8Array(65_536));
    for (const piece of pieces) await writeAll(connection, piece).catch(() => {}); // the client has given up
  });
  try {
    return await ask(dir.at("api.sock"));
  } finally {
    await serving;
  }
}

Deno.test("a request over a unix socket arrives whole", async () => {
  await using dir = await TempDir.create();
  const path = dir.at("api.sock");
  await using _server = Deno.serve({ path, onListen() {} }, async (request) => {
    const { pathname, search } = new URL(request.url);
    if (pathname === "/empty") return new Response(null, { status: 204, headers: { etag: '"1"' } });
    const seen = [request.method, pathname + search, request.headers.get("x-mark"), await request.text()];
    return new Response(ReadableStream.from([encode(JSON.stringify(seen))]));
  });
  using client = new ApiClient({ address: `unix:${path}` });
  const text = "ü€".repeat(200_000);
  const { body } = await client.request("PUT", "/a b\r\n?c=ü", text, { headers: { "x-mark": "1" } });
  assert.deepEqual(body, ["PUT", "/a%20b?c=%C3%BC", "1", JSON.stringify(text)]);
  const empty = await client.request("DELETE", "/empty");
  assert.deepEqual([empty.status, empty.headers.get("etag"), empty.body], [204, '"1"', undefined]);
});

Deno.test("failures on a unix socket say whether the request may have arrived", async () => {
  const failure = async (socket: string) => {
    using client = new ApiClient({ address: `unix:${socket}` });
    const error = await client.request("POST", "/vms", {}).catch((error) => error);
    return [error.kind, error.message.split(": ").at(-1), isConnectFailure(error)];
  };
  await using dir = await TempDir.create();
  assert.deepEqual(await failure(dir.at("none.sock")), ["unreachable", "there is no such file", true]);
  const head = "HTTP/1.1 200 OK\r\n";
  for (
    const [answer = "", reason] of [
      ["", "the server hung up"],
      [`${head}content-length: 9\r\n\r\n{}`, "the server hung up"],
      ["SSH-2.0\r\n", "it does not speak HTTP"],
      [`${head}no header\r\n\r\n`, "it does not speak HTTP"],
      [`${head}content-length: -1\r\n\r\n`, "it does not speak HTTP"],
      [`${head}transfer-encoding: chunked\r\n\r\nxyz\r\n`, "the server hung up"],
    ]
  ) assert.deepEqual(await answered([encode(answer)], failure), ["unreachable", reason, false], answer);
});

Deno.test("an abort ends a request that a unix socket does not answer", async () => {
  await using dir = await TempDir.create();
  using listener = Deno.listen({ transport: "unix", path: dir.at("api.sock") });
  using client = new ApiClient({ address: `unix:${dir.at("api.sock")}` });
  const leaving = new AbortController();
  const reason = new Error("changed my mind");
  const ended = assert.rejects(client.request("GET", "/vms", undefined, { signal: leaving.signal }), reason);
  using connection = await listener.accept();
  await connection.read(new Uint8Array(65_536));
  leaving.abort(reason);
  await ended;
  assert.equal(await connection.read(new Uint8Array(1)), null);
});
