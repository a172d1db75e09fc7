// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { VirtxError } from "../../../lib/model/error.ts";
import { ClusterLink } from "../../../lib/peers/cluster_link.ts";
import { foundAuthority } from "../../../lib/pki/authority.ts";
import { tlsOptions } from "../../../lib/pki/tls_options.ts";
import { CLUSTER, HOST, securedHost } from "../pki/support/credentials.ts";

const OPTIONS = { timeoutMs: 600_000, maxBytes: 2 ** 24 };

/** A link to a server that answers each request with as many bytes as its path says. */
async function linkToServer(held: DisposableStack) {
  const now = Date.now();
  const authority = await foundAuthority(CLUSTER, now);
  const { credentials } = await securedHost({ authority, host: HOST, now, addresses: ["192.0.2.1"] });
  const counts = { connections: 0, requests: 0 };
  const health = { version: "" };
  const server = createServer(tlsOptions(credentials), (request, response) => {
    counts.requests++;
    if (request.url === "/healthz") return void response.end(JSON.stringify(health));
    request.resume().on("end", () => response.end(new Uint8Array(Number(request.url?.slice(1)))));
  });
  server.on("secureConnection", () => counts.connections++);
  await once(server.listen(0, "127.0.0.1"), "listening");
  held.defer(() => server.close().closeAllConnections());
  const link = new ClusterLink({
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    authorities: credentials.trusted,
    root: "",
    headers: {},
    unanswered: "the server does not answer",
    refusal: (error) => error,
    badAnswer: (reason) => new VirtxError("unreachable", reason),
  });
  return { link: held.use(link), counts, health };
}

Deno.test("ClusterLink sends one request after another on the same connection", async () => {
  using held = new DisposableStack();
  const { link, counts } = await linkToServer(held);
  for (const sent of [2, 2 ** 22]) {
    for (const received of [2, 2 ** 22, 2]) {
      assert.equal((await link.post(`/${received}`, new Uint8Array(sent), OPTIONS)).length, received);
    }
  }
  assert.deepEqual(counts, { connections: 1, requests: 6 });
});

Deno.test("ClusterLink refuses a host that is older than the previous release", async () => {
  using held = new DisposableStack();
  const { link, health } = await linkToServer(held);
  health.version = "0.6.0";
  await assert.rejects(link.requireSupportedVersion("it"), {
    code: "conflict",
    message: /^it runs .* 0\.7\.0 first$/,
  });
  for (health.version of ["0.7.0", "0.10.0"]) await link.requireSupportedVersion("it");
});
