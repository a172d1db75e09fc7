// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { openCluster } from "../../../lib/cli/config/servers.ts";
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";

const REFUSAL = {
  code: "refused",
  message: new RegExp(`runs virtxd 0\\.6\\.0, .*; upgrade all hosts to ${PREVIOUS_VERSION} first$`),
};

/** A client of a server that answers like this version, or like openSUSE/virtx without one. */
async function meeting(version: string | undefined, listed = [version]) {
  const requests: string[] = [];
  const http = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ method, url }) => {
    const { pathname } = new URL(url);
    requests.push(`${method} ${pathname}`);
    if (pathname === "/vms") return Response.json({ items: [] });
    if (pathname === "/hosts") {
      return Response.json({ items: listed.map((version) => ({ fields: { version } })) });
    }
    if (version === undefined) return new Response("404 page not found", { status: 404 });
    if (pathname === "/healthz") return Response.json({ status: "ok", version });
    const problem = { type: "urn:virtx:problem:not_found", detail: "no such path", status: 404 };
    return Response.json(problem, { status: 404 });
  });
  const { server } = await openCluster({
    servers: `http://127.0.0.1:${http.addr.port}`,
    profile: undefined,
    env: () => undefined,
    version: "test",
    signal: new AbortController().signal,
    onWarning() {},
  });
  return {
    requests,
    read: (path: string) => server.request("GET", path),
    change: () => server.request("POST", "/vms", null),
    async [Symbol.asyncDispose]() {
      server[Symbol.dispose]();
      await http.shutdown();
    },
  };
}

Deno.test("a server older than the previous release gets no change, however often it is tried", async () => {
  await using old = await meeting("0.6.0");
  await assert.rejects(old.change(), REFUSAL);
  await assert.rejects(old.change(), REFUSAL);
  assert.deepEqual(old.requests, ["GET /healthz", "GET /healthz"]);
});

Deno.test("the list of hosts and a failed read also tell which upgrade comes first", async () => {
  // The first release lists no versions.
  for (const listed of [["0.6.0", PREVIOUS_VERSION], [undefined]]) {
    await using old = await meeting("0.6.0", listed);
    await assert.rejects(old.read("/hosts"), REFUSAL);
    await assert.rejects(old.read("/newer"), REFUSAL);
  }
});

Deno.test("the version is asked for once at most, and not after a list of current hosts", async () => {
  await using unlisted = await meeting(PREVIOUS_VERSION);
  await unlisted.read("/vms");
  await unlisted.change();
  await unlisted.change();
  assert.deepEqual(unlisted.requests, ["GET /vms", "GET /healthz", "POST /vms", "POST /vms"]);

  await using listed = await meeting(PREVIOUS_VERSION);
  await listed.read("/hosts");
  await listed.change();
  assert.deepEqual(listed.requests, ["GET /hosts", "POST /vms"]);
});

Deno.test("a current server is used although it lists an old host, and its errors stay", async () => {
  await using current = await meeting(PREVIOUS_VERSION, ["0.6.0", PREVIOUS_VERSION]);
  await assert.rejects(current.read("/newer"), { code: "not_found" });
  await current.read("/hosts");
  await current.change();
});

Deno.test("openSUSE/virtx is not refused", async () => {
  await using prototype = await meeting(undefined);
  await prototype.change();
  assert.deepEqual(prototype.requests, ["GET /healthz", "POST /vms"]);
});
