// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HttpPeers } from "../../../lib/peers/http_peers.ts";
import { PeerClient, peerUrl } from "../../../lib/peers/peer_client.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const PEER = {
  uuid: numberedUuid(1),
  name: "virt1",
  address: "127.0.0.1",
  port: 8080,
  prototype: false,
  capabilities: new Set<string>(),
};

Deno.test("every request to another host says that it comes from a host, so that it is not forwarded again", async () => {
  const seen: string[] = [];
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (request) => {
    const { pathname } = new URL(request.url);
    seen.push(`${request.method} ${pathname} ${request.headers.get("x-virtx-loop")}`);
    return new Response(null, { status: 204 });
  });
  const peer = { ...PEER, port: server.addr.port };
  using client = new PeerClient();
  const peers = new HttpPeers(client);
  const { signal } = new AbortController();
  await peers.vector(peer, "0".repeat(16), signal);
  await peers.states(peer, [], signal);
  await peers.probe(peer, signal);
  await client.openWebSocket(peer, "x", { path: "/vms/console" });
  assert.deepEqual(seen, [
    "GET /cluster/vector 1",
    "POST /cluster/states 1",
    "GET /healthz 1",
    "GET /vms/console 1",
  ]);
});

Deno.test("an IPv6 address stands in brackets", () => {
  assert.equal(peerUrl(PEER), "http://127.0.0.1:8080");
  assert.equal(peerUrl({ ...PEER, address: "fd00::1" }), "http://[fd00::1]:8080");
});
