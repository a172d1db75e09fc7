// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { Compression } from "../../../lib/http/compression.ts";
import { JSON_TYPE, respond } from "../../../lib/http/respond.ts";
import { LOCAL_USER } from "../../../lib/model/access/principal.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { numberedUuid, vmInfo } from "../../support/vm_info.ts";

const GZIP = { "accept-encoding": "gzip" };

/** Asks a host with so many VMs for their list. @param address the client's, or null for the unix socket */
function listsOf(count: number) {
  const { app, inventory } = apiFixture();
  for (let at = 0; at < count; at++) {
    inventory.putVm(vmInfo({ uuid: numberedUuid(at), name: `vm${at}`, host: HERE }));
  }
  return async (headers: Record<string, string>, address: string | null = "192.0.2.7") =>
    await app.fetch(new Request("http://localhost/vms", { headers }), {
      loopback: false,
      principal: LOCAL_USER,
      client: () => address ?? undefined,
    });
}

for (const count of [100, 10_000]) {
  Deno.test(`a list of ${count} VMs is compressed, and keeps its content and its entity tag`, async () => {
    const list = listsOf(count);
    const [plain, packed] = [await list({}), await list(GZIP)];
    const [expected, bytes] = [await plain.bytes(), await packed.bytes()];
    assert.ok(gunzipSync(bytes).equals(expected));
    assert.ok(bytes.length < expected.length / 4);
    assert.deepEqual([plain, packed].map(({ headers }) => headers.get("content-encoding")), [null, "gzip"]);
    assert.equal(Number(packed.headers.get("content-length") ?? bytes.length), bytes.length);
    for (const name of ["etag", "content-type", "cache-control", "vary"]) {
      assert.equal(packed.headers.get(name), plain.headers.get(name) ?? assert.fail(name));
    }
    assert.equal((await list({ ...GZIP, "if-none-match": packed.headers.get("etag") ?? "" })).status, 304);
  });
}

Deno.test("gzip is for those who ask, but not for Go's own request, other hosts or the unix socket", async () => {
  const list = listsOf(100);
  const go = { "user-agent": "Go-http-client/1.1" };
  const cases: readonly (readonly [Record<string, string>, boolean])[] = [
    [{ "accept-encoding": "br, GZIP;q=0.5" }, true],
    [{ "accept-encoding": "gzip;q=0, br" }, false],
    [{ "accept-encoding": "identity" }, false],
    [{ ...go, ...GZIP }, false],
    [{ ...go, "accept-encoding": "gzip, identity" }, true],
    [{ ...GZIP, "user-agent": "terraform" }, true],
  ];
  for (const [headers, expected] of cases) {
    assert.equal((await list(headers)).headers.has("content-encoding"), expected, JSON.stringify(headers));
  }
  assert.equal((await list(GZIP, null)).headers.has("content-encoding"), false);
  assert.equal((await list({ ...GZIP, "x-virtx-loop": "1" })).headers.has("content-encoding"), false);
  assert.equal((await listsOf(1)(GZIP)).headers.has("content-encoding"), false);
});

Deno.test("a body is compressed once, only four at a time, and other work goes on meanwhile", async () => {
  const compression = new Compression();
  const request = new Request("http://localhost/", { headers: GZIP });
  const send = (body: Uint8Array<ArrayBuffer>) =>
    compression.apply(request, respond(200, body, JSON_TYPE), () => true);
  const long = () => new Uint8Array(2_000_000);
  const shared = long();
  let turns = 0;
  const timer = setInterval(() => turns++, 0);
  const answers = await Promise.all(
    [shared, shared, shared, long(), long(), long(), long(), shared].map(send),
  );
  clearInterval(timer);
  assert.deepEqual(answers.map(({ headers }) => Number(headers.has("content-encoding"))), [
    1,
    1,
    1,
    1,
    1,
    1,
    0,
    1,
  ]);
  assert.ok(turns >= 3, `${turns}`);
  assert.ok((await send(long())).headers.has("content-encoding"));
});
