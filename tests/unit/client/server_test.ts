// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Cluster } from "../../../lib/client/cluster.ts";
import { findVm } from "../../../lib/client/directory.ts";
import { readEvents } from "../../../lib/client/events.ts";
import { Server } from "../../../lib/client/server.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { delay } from "../../../lib/std/delay.ts";

const forever = new AbortController().signal;

/** A server of HTTP on a port of its own. */
function serve(handler: Deno.ServeHandler) {
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, handler);
  return Object.assign(server, { url: `http://127.0.0.1:${server.addr.port}` });
}

/** An address at which nobody listens. */
function nobody(): string {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return `http://127.0.0.1:${listener.addr.port}`;
}

async function failure(promise: Promise<unknown>): Promise<VirtxError> {
  const error = await promise.then(() => undefined, (error: unknown) => error);
  assert.ok(error instanceof VirtxError, String(error));
  return error;
}

Deno.test("the servers are tried in turn, and the one that answered is kept to", async () => {
  let asked = 0;
  await using second = serve(() => {
    asked++;
    return Response.json([]);
  });
  using server = new Server({ endpoints: [nobody(), second.url], signal: forever, headers: {} });
  await server.request("GET", "/vms");
  await server.request("POST", "/vms", null);
  assert.deepEqual([asked, server.endpoint], [2, second.url]);
});

Deno.test("a server that is still starting is passed over, unless no other answers", async () => {
  const problem = { type: "urn:virtx:problem:unavailable", code: "starting", detail: "waiting", status: 503 };
  await using starting = serve(() => Response.json(problem, { status: 503 }));
  await using second = serve(() => Response.json([]));
  using server = new Server({ endpoints: [starting.url, second.url], signal: forever, headers: {} });
  assert.equal((await failure(server.request("POST", "/vms", null))).code, "starting");
  await server.request("GET", "/vms");
  assert.equal(server.endpoint, second.url);
  using alone = new Server({ endpoints: [starting.url, nobody()], signal: forever, headers: {} });
  assert.equal((await failure(alone.request("GET", "/vms"))).code, "starting");
});

Deno.test("a request tries every server, also if another request has failed over meanwhile", async () => {
  await using second = serve(() => Response.json([]));
  using dying = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const endpoints = [`http://127.0.0.1:${dying.addr.port}`, second.url];
  using server = new Server({ endpoints, signal: forever, headers: {} });
  const slow = server.request("GET", "/vms");
  const held = await dying.accept();
  dying.close();
  await server.request("GET", "/hosts");
  held.close();
  assert.deepEqual((await slow).body, []);
});

Deno.test("a request that comes too soon after others is repeated after the time that the server tells", async () => {
  let asked = 0;
  await using busy = serve(() => {
    const problem = { type: "urn:virtx:problem:too_many_requests", detail: "too many", status: 429 };
    return ++asked < 3
      ? Response.json(problem, { status: 429, headers: { "retry-after": "0" } })
      : Response.json("done");
  });
  using server = new Server({ endpoints: [busy.url], signal: forever, headers: {} });
  assert.equal((await server.request("POST", "/vms", null)).body, "done");
  assert.equal(asked, 3);
  asked = -100;
  assert.equal((await failure(server.request("POST", "/vms", null))).kind, "too_many_requests");
  assert.equal(asked, -94, "it does not go on forever");
});

Deno.test("when none answers, each is named with the reason", async () => {
  const gone = nobody();
  using server = new Server({ endpoints: ["unix:/nowhere.sock", gone], signal: forever, headers: {} });
  const error = await failure(server.request("GET", "/vms"));
  assert.equal(error.kind, "unavailable");
  assert.equal(
    error.message,
    `No server answers:\n  unix:/nowhere.sock: there is no such socket\n  ${gone}: connection refused: nothing listens there`,
  );
});

Deno.test("a change that may have reached a server is not handed to another, a question is", async () => {
  let changes = 0;
  await using second = serve((request) => {
    if (request.method !== "GET") changes++;
    return Response.json([]);
  });
  const breaking = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const accepting = (async () => {
    for await (const connection of breaking) {
      await connection.read(new Uint8Array(4096));
      connection.close();
    }
  })();
  const endpoints = [`http://127.0.0.1:${breaking.addr.port}`, second.url];
  {
    using server = new Server({ endpoints, signal: forever, headers: {} });
    assert.equal((await failure(server.request("POST", "/vms", null))).kind, "unreachable");
    assert.equal(changes, 0);
    assert.deepEqual((await server.request("GET", "/vms")).body, []);
  }
  breaking.close();
  await accepting;
});

Deno.test("an error of a server about another host is its answer, and no other server is asked", async () => {
  let others = 0;
  const problem = {
    type: "urn:virtx:problem:unreachable",
    title: "",
    status: 502,
    detail: "virt2 is away",
    instance: "",
  };
  await using first = serve(() => Response.json(problem, { status: 502, headers: { "x-request-id": "r1" } }));
  await using second = serve(() => {
    others++;
    return Response.json([]);
  });
  using server = new Server({ endpoints: [first.url, second.url], signal: forever, headers: {} });
  const error = await failure(server.request("GET", "/vms"));
  assert.deepEqual([error.message, others], ["virt2 is away", 0]);
  assert.equal("requestId" in error && error.requestId, "r1");
});

Deno.test("a server that does not answer in time is told so", async () => {
  const answered = Promise.withResolvers<Response>();
  await using slow = serve(() => answered.promise);
  using server = new Server({ endpoints: [slow.url], signal: forever, timeoutMs: 50, headers: {} });
  const error = await failure(server.request("GET", "/vms"));
  assert.deepEqual([error.kind, error.message], ["timeout", `${slow.url} has not answered within 0.05 s`]);
  answered.resolve(new Response("[]"));
});

Deno.test("events are taken apart wherever the stream is cut; comments count as signs of life", async () => {
  const text =
    'event: vm\ndata: {"a":1}\nid: e-1\n\n: no news\nid: e-2\n\nevent: resync\ndata: é\nid: e-3\n\nevent: half';
  const bytes = new TextEncoder().encode(text);
  for (const size of [1, 7, bytes.length]) {
    const parts = Array.from(
      { length: Math.ceil(bytes.length / size) },
      (_, i) => bytes.slice(i * size, (i + 1) * size),
    );
    const signs: string[] = [];
    const events = await Array.fromAsync(readEvents(ReadableStream.from(parts), (id) => signs.push(id)));
    assert.deepEqual(events, [
      { type: "vm", data: '{"a":1}', id: "e-1" },
      { type: "resync", data: "é", id: "e-3" },
    ]);
    assert.deepEqual(signs, ["e-1", "e-2", "e-3"]);
  }
});

Deno.test("each kind of warning about incomplete or old answers is shown once", async () => {
  const headers: Record<string, string> = {
    "x-virtx-stale": "7",
    "x-virtx-incomplete": "virt2 is not known",
  };
  await using host = serve(() => Response.json([], { headers }));
  const warnings: string[] = [];
  using server = new Server({
    endpoints: [host.url],
    signal: forever,
    headers: {},
    onWarning: (text) => warnings.push(text),
  });
  await server.request("GET", "/vms");
  await server.request("GET", "/hosts");
  assert.match(
    warnings.join("\n"),
    /^libvirt has been unreachable for 7 s .*\nVMs may be missing: virt2 is not known$/,
  );
});

Deno.test("a VM is not called gone if its list was incomplete, although a later answer is complete", async () => {
  let headers: Record<string, string> = { "x-virtx-incomplete": "virt2 is not known" };
  await using host = serve(async (request) => {
    if (request.url.endsWith("/vms")) return Response.json({ items: [] }, { headers });
    await delay(50); // so that this answer is the later one
    return Response.json({ items: [] });
  });
  using server = new Server({ endpoints: [host.url], signal: forever, headers: {} });
  const find = () => findVm(new Cluster(server), "web");
  await assert.rejects(find, { kind: "unavailable", message: /but virt2 is not known$/ });
  headers = {};
  await assert.rejects(find, { kind: "not_found" });
});

Deno.test("a server tells which faults are those of other hosts", async () => {
  const degraded = ["host b is away", "the storage is slow"];
  let answer: object = { ready: true, degraded, elsewhere: ["host b is away"] };
  await using host = serve(() => Response.json(answer));
  using server = new Server({ endpoints: [host.url], signal: forever, headers: {} });
  const others = async () => (await new Cluster(server).faults()).map(({ elsewhere }) => elsewhere);
  assert.deepEqual(await others(), [true, false]);
  answer = { ready: true, degraded };
  assert.deepEqual(await others(), [false, false]);
});

Deno.test("a request that may take minutes says that it is waiting, unless its caller shows that", async () => {
  const warnings: string[] = [];
  let answer = Promise.withResolvers<void>();
  await using slow = serve(async () => {
    await answer.promise;
    return Response.json([]);
  });
  const onWarning = (text: string): void => {
    warnings.push(text);
    answer.resolve();
  };
  using server = new Server({
    endpoints: [slow.url],
    signal: forever,
    headers: {},
    onWarning,
    slowAfterMs: 1,
  });
  for (const options of [{}, { timeoutMs: 400_000, signal: forever }]) {
    await Promise.all([server.request("GET", "/vms", undefined, options), delay(20).then(answer.resolve)]);
    answer = Promise.withResolvers();
  }
  assert.equal(warnings.length, 0);
  await server.request("GET", "/vms", undefined, { timeoutMs: 400_000 });
  assert.deepEqual(warnings, [`${slow.url} is still working; waiting for up to 400 s`]);
});
