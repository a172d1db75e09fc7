// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { showBody } from "../../../../lib/http/get_body.ts";
import { type ForwardedRequest, Forwarder } from "../../../../lib/api/pipeline/forwarder.ts";
import { Routing } from "../../../../lib/api/pipeline/routing.ts";
import { VmHosts } from "../../../../lib/api/pipeline/vm_hosts.ts";
import { PeerClient } from "../../../../lib/peers/peer_client.ts";
import { enumName, HostState, Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { LOCAL_USER } from "../../../../lib/model/access/principal.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { ApiCluster, type ApiHost } from "../../../support/api_cluster.ts";
import { apiFixture } from "../../../support/api_fixture.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

/** Creates a VM on a host by a request to another one, and announces it to all hosts. */
async function createOn(cluster: ApiCluster, asked: ApiHost, host: ApiHost): Promise<string> {
  const response = await asked.send("POST", "/vms", { vmdef: SMALL_VMDEF, host: host.uuid });
  assert.equal(response.status, 201, await response.clone().text());
  const uuid = await response.json();
  assert.equal(response.headers.get("location"), `/vms/${uuid}`);
  cluster.gossip();
  return uuid;
}

async function problem(response: Response): Promise<{ status: number; detail: string }> {
  const { detail } = await response.json();
  return { status: response.status, detail };
}

for (const secured of [false, true]) {
  Deno.test(`any ${secured ? "secured " : ""}host answers for a VM of any host, for its whole life`, async () => {
    await using cluster = await ApiCluster.start(3, {}, { secured });
    const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
    const uuid = await createOn(cluster, a, b);
    assert.equal(b.inventory.vm(uuid)?.host, b.uuid);
    const got = await (await c.send("GET", `/vms/${uuid}`)).json();
    assert.deepEqual([got.def, got.runinfo.host], [SMALL_VMDEF, b.uuid]);
    const steps: [ApiHost, string, string, unknown, number][] = [
      [a, "POST", "/runstate/boot", null, 204],
      [c, "POST", "/runstate/pause", undefined, 204],
      [b, "DELETE", "/runstate/pause", undefined, 204],
      [a, "DELETE", "/runstate/boot", { force: 0 }, 202],
      [c, "DELETE", "/runstate/boot", { force: 2 }, 204],
      [a, "PUT", "/register", { host: b.uuid }, 200],
      [c, "PUT", "", { vmdef: { ...SMALL_VMDEF, name: "renamed" }, deletestorage: false }, 204],
      [a, "GET", "/runstate/migrate", undefined, 200],
    ];
    for (const [host, method, path, body, status] of steps) {
      const response = await host.send(method, `/vms/${uuid}${path}`, body);
      assert.equal(response.status, status, `${method} ${path}: ${await response.text()}`);
      cluster.gossip();
    }
    assert.equal(b.inventory.vm(uuid)?.name, "renamed");
    b.vms.outcome = { warning: "a disk was left" };
    const deleted = await c.send("DELETE", `/vms/${uuid}`, { deletestorage: true });
    assert.deepEqual([deleted.status, deleted.headers.get("warning")], [200, '199 virtxd "a disk was left"']);
    await deleted.body?.cancel();
  });
}

Deno.test("any host passes on what another one lists, and what is wrong there", async () => {
  const readiness = (at: number) => () => ({ ready: true, reasons: [], degraded: [`fault ${at}`] });
  await using cluster = await ApiCluster.start(2, (at) => ({ readiness: readiness(at) }), { secured: true });
  const [a, b] = [cluster.host(0), cluster.host(1)];
  b.inventory.putVm(vmInfo({ uuid: numberedUuid(1), name: "untold", host: b.uuid }));
  const answer = async (path: string) => {
    const response = await a.send("GET", path);
    assert.equal(response.status, 200, path);
    return await response.json();
  };
  assert.deepEqual((await answer("/vms")).items, []);
  for (const { uuid, vms } of [{ uuid: a.uuid, vms: 0 }, { uuid: b.uuid, vms: 1 }]) {
    assert.equal((await answer(`/vms?view=${uuid}`)).items.length, vms);
  }
  assert.equal((await answer(`/hosts?view=${b.uuid}&name=virt2`)).items.length, 1);
  const [own, other] = [await answer("/readyz"), await answer(`/readyz?view=${b.uuid}`)];
  assert.notDeepEqual(own.degraded, other.degraded);
});

Deno.test("the host that was asked sees what another one has done before it answers", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const created = await a.send("POST", "/vms", { vmdef: SMALL_VMDEF, host: b.uuid });
  const uuid = await created.json();
  const state = async () => (await (await a.send("GET", `/vms/${uuid}/runstate`)).json()).runstate;
  assert.equal(await state(), Runstate.poweroff);
  assert.equal((await a.send("POST", `/vms/${uuid}/runstate/boot`)).status, 204);
  assert.equal(await state(), Runstate.running);
  await a.send("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 });
  assert.equal(await state(), Runstate.poweroff);
  assert.equal((await a.send("DELETE", `/vms/${uuid}`)).status, 204);
  const { items } = await (await a.send("GET", "/vms")).json();
  assert.deepEqual(items, []);
});

Deno.test("the host that was asked for an operation that has ended sees where its VM is now", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  const uuid = await createOn(cluster, a, b);
  const booted = await a.send("POST", `/vms/${uuid}/runstate/boot`);
  // It has gone to another host, of which only those two know.
  b.inventory.removeVm(uuid, Infinity, b.uuid);
  for (const host of [b, c]) host.inventory.putVm(vmInfo({ uuid, host: c.uuid }));
  const operation = await a.send("GET", `/operations/${booted.headers.get("x-virtx-operation")}`);
  assert.equal((await operation.json()).state, "completed");
  assert.equal(operation.headers.get("x-virtx-host"), null);
  assert.equal(a.inventory.vm(uuid)?.host, c.uuid);
});

Deno.test("any host tells where the others are to be asked directly", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const { items } = await (await a.send("GET", "/hosts")).json();
  const told = new Map<string, string>(
    items.map(({ uuid, fields }: { uuid: string; fields: { api: string } }) => [uuid, fields.api]),
  );
  const { api } = await (await a.send("GET", `/hosts/${b.uuid}`)).json();
  assert.equal(api, told.get(b.uuid));
  assert.equal((await (await fetch(`${api}/hosts/${b.uuid}`)).json()).uuid, b.uuid);
});

Deno.test("a failure comes back as the other host told it, under the id of the request", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const uuid = await createOn(cluster, a, b);
  const libvirt = { code: 38, domain: 7, level: 2, message: "cannot access" };
  b.vms.obstacle = new VirtxError("unavailable", "Cannot boot: no", { libvirt, retryAfterS: 5 });
  const response = await a.send("POST", `/vms/${uuid}/runstate/boot`, null, {
    headers: { "x-request-id": "mine-7" },
  });
  assert.deepEqual([response.status, response.headers.get("retry-after")], [503, "5"]);
  assert.equal(response.headers.get("x-request-id"), "mine-7");
  const told = await response.json();
  assert.deepEqual([told.detail, told.libvirt], ["Cannot boot: no", libvirt]);
  assert.equal(told.instance, "urn:virtx:request:mine-7");
  const logged = (host: ApiHost) => host.lines.find((line) => line.fields["request"] === "mine-7")?.fields;
  assert.deepEqual([logged(a)?.["forwardedTo"], logged(b)?.["forwardedTo"]], ["virt2", undefined]);
});

Deno.test("the host that is asked refuses an invalid request itself, and does not pass it on", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const response = await a.send("POST", "/vms", { vmdef: { ...SMALL_VMDEF, name: "" }, host: b.uuid });
  assert.equal(response.status, 400);
  await response.body?.cancel();
  assert.deepEqual(b.lines, []);
});

/** A host that only consists of this handler. */
async function strangeHost(
  cluster: ApiCluster,
  handler: Deno.ServeHandler,
  o: { prototype?: boolean } = {},
) {
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (request, info) => {
    const asksForClock = new URL(request.url).pathname === "/healthz";
    return asksForClock ? new Response(null, { status: 404 }) : handler(request, info);
  });
  const [a, b] = [cluster.host(0), cluster.host(1)];
  await b.stop();
  const peer = {
    uuid: b.uuid,
    name: "virt2",
    address: "127.0.0.1",
    port: server.addr.port,
    prototype: false,
    capabilities: new Set<string>(),
  };
  cluster.members.set(b.uuid, { peer: { ...peer, ...o }, cstate: HostState.active });
  const vm = numberedUuid(7);
  a.inventory.putVm(vmInfo({ uuid: vm, host: b.uuid }));
  return { a, b, vm, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
}

Deno.test("the headers that matter pass, no others do, and the body arrives byte for byte", async () => {
  await using cluster = await ApiCluster.start(2);
  const seen: { headers: Headers; body: string; path: string; method: string }[] = [];
  await using host = await strangeHost(cluster, async (request) => {
    const { pathname } = new URL(request.url);
    seen.push({
      headers: request.headers,
      body: await request.text(),
      path: pathname,
      method: request.method,
    });
    return new Response('{"x":1}', {
      status: 200,
      headers: { "content-type": "text/html", warning: "199 - x", "set-cookie": "a=b", "x-evil": "1" },
    });
  });
  const body = `{ "vmdef": ${JSON.stringify(SMALL_VMDEF)},\n "deletestorage":false }`;
  const response = await fetch(`${host.a.url}/vms/${host.vm}`, {
    method: "PUT",
    body,
    headers: {
      "content-type": "application/json; charset=utf-8",
      "x-forwarded-for": "10.9.9.9",
      "x-request-id": "r-1",
      authorization: "secret",
      cookie: "a=b",
      "x-virtx-host": host.b.uuid,
    },
  });
  assert.deepEqual([response.status, await response.json()], [200, { x: 1 }]);
  const { headers } = response;
  assert.deepEqual(
    ["content-type", "warning", "set-cookie", "x-evil", "x-request-id"].map((name) => headers.get(name)),
    ["application/json", "199 - x", null, null, "r-1"],
  );
  const [request] = seen;
  assert.ok(request);
  assert.deepEqual([request.method, request.path, request.body], ["PUT", `/vms/${host.vm}`, body]);
  const sent = (name: string) => request.headers.get(name);
  assert.deepEqual(
    ["x-virtx-loop", "x-forwarded-for", "x-request-id", "content-type"].map(sent),
    ["1", "10.9.9.9, 127.0.0.1", "r-1", "application/json"],
  );
  for (const name of ["authorization", "cookie", "x-virtx-host"]) assert.equal(sent(name), null, name);
});

Deno.test("a host of the prototype gets the null that it expects, and its plain text becomes problem details", async () => {
  await using cluster = await ApiCluster.start(2);
  const bodies: string[] = [];
  await using host = await strangeHost(cluster, async (request) => {
    bodies.push(`${request.headers.get("content-type")} ${await request.text()}`);
    return new Response("VM not running\n", { status: 422 });
  }, { prototype: true });
  const response = await host.a.send("POST", `/vms/${host.vm}/runstate/pause`);
  assert.deepEqual(await problem(response), { status: 422, detail: "HTTP status 422: VM not running" });
  assert.deepEqual(bodies, ["application/json null"]);
});

Deno.test("a host of the prototype gets no request with a field that it would ignore", async () => {
  await using cluster = await ApiCluster.start(2);
  await using host = await strangeHost(cluster, () => assert.fail("it is asked"), { prototype: true });
  const osdisk = { ...SMALL_VMDEF.osdisk, man: 1, prov: 1, size: 8, image: "base" };
  const response = await host.a.send("POST", "/vms", {
    vmdef: { ...SMALL_VMDEF, osdisk },
    host: host.b.uuid,
  });
  assert.match((await problem(response)).detail, /runs openSUSE\/virtx, which does not know "image"/);
});

const IDENTIFIED = { ...SMALL_VMDEF, osdisk: { ...SMALL_VMDEF.osdisk, id: "n1" } };

Deno.test("the prototype takes a definition that a program has read with IDs", async () => {
  await using cluster = await ApiCluster.start(2);
  const accepted: unknown[] = [];
  await using host = await strangeHost(cluster, async (request) => {
    accepted.push((await request.json()).vmdef);
    return new Response(null, { status: 204 });
  }, { prototype: true });
  const response = await host.a.send("PUT", `/vms/${host.vm}`, { vmdef: IDENTIFIED });
  assert.deepEqual([response.status, await response.text(), accepted], [204, "", [SMALL_VMDEF]]);
});

Deno.test("the prototype passes on a definition without the IDs that it does not know", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const uuid = await (await b.send("POST", "/vms", { vmdef: IDENTIFIED, host: b.uuid })).json();
  cluster.gossip();
  const read = async (host: ApiHost, headers = {}) =>
    (await (await host.send("GET", `/vms/${uuid}`, undefined, { headers })).json()).def;
  assert.deepEqual([await read(a), await read(b, { "x-virtx-loop": "1" })], [IDENTIFIED, SMALL_VMDEF]);
});

Deno.test("a host of the prototype is asked itself what it has, as nothing else knows", async () => {
  await using cluster = await ApiCluster.start(2);
  let asked = "";
  await using host = await strangeHost(cluster, async (request) => {
    showBody(request);
    asked = `${request.method} ${new URL(request.url).pathname} ${await request.text()}`;
    return Response.json({ uuid: "b", resources: { memory: { total: 64_000 } } });
  }, { prototype: true });
  const response = await host.a.send("GET", `/hosts/${host.b.uuid}`);
  assert.deepEqual([response.status, (await response.json()).resources.memory.total], [200, 64_000]);
  assert.equal(asked, `GET /hosts/${host.b.uuid} null`);
  cluster.turn(1, HostState.failed);
  const failed = await problem(await host.a.send("GET", `/hosts/${host.b.uuid}`));
  assert.equal(failed.status, 503);
  assert.match(failed.detail, /host "virt2" is not active/);
});

Deno.test("a dry run is passed on to a host of virtxd, and never to the prototype, which would do it", async () => {
  await using cluster = await ApiCluster.start(2);
  const asked: string[] = [];
  await using host = await strangeHost(cluster, (request) => {
    asked.push(new URL(request.url).search);
    return Response.json({});
  }, { prototype: true });
  const body = { vmdef: SMALL_VMDEF, host: host.b.uuid };
  const requests: [method: string, path: string, body: unknown][] = [
    ["POST", "/vms", body],
    ["PUT", `/vms/${host.vm}`, { vmdef: SMALL_VMDEF, deletestorage: false }],
    ["POST", `/vms/${host.vm}/runstate/migrate`, { host: "", migration_type: 0 }],
  ];
  for (const [method, path, sent] of requests) {
    const { status, detail } = await problem(await host.a.send(method, `${path}?dry_run=true`, sent));
    assert.deepEqual(
      [status, detail],
      [501, 'Cannot ask host "virt2" what it would do: it runs openSUSE/virtx'],
    );
  }
  assert.deepEqual(asked, []);
  const peer = cluster.members.get(host.b.uuid)?.peer;
  assert.ok(peer);
  cluster.members.set(host.b.uuid, { peer: { ...peer, prototype: false }, cstate: HostState.active });
  for (const [method, path, sent] of requests) {
    assert.equal((await host.a.send(method, `${path}?dry_run=true`, sent)).status, 200);
  }
  assert.deepEqual(asked, ["?dry_run=true", "?dry_run=true", "?dry_run=true"]);
});

Deno.test("redirections and endless answers of another host are refused", async () => {
  await using cluster = await ApiCluster.start(2);
  let endless = false;
  await using host = await strangeHost(cluster, () => {
    if (!endless) return Response.redirect("http://127.0.0.1:1/");
    const pull = (controller: ReadableStreamDefaultController) => controller.enqueue(new Uint8Array(65536));
    return new Response(new ReadableStream({ pull }));
  });
  assert.equal((await problem(await host.a.send("GET", `/vms/${host.vm}`))).status, 502);
  endless = true;
  const { status, detail } = await problem(await host.a.send("GET", `/vms/${host.vm}`));
  assert.deepEqual([status, /virt2.*more than \d+ bytes/.test(detail)], [502, true]);
});

Deno.test("a request for a host whose virtxd is away is refused at once, with VM, host and reason", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const uuid = await createOn(cluster, a, b);
  const away = { part: "virtxd", reason: "virtxd on it does not answer", since: 5 } as const;
  a.inventory.setConditions(b.uuid, [away]);
  const refused = await a.send("POST", `/vms/${uuid}/runstate/boot`);
  assert.ok(refused.headers.has("retry-after"));
  assert.deepEqual(await problem(refused), {
    status: 503,
    detail: 'Cannot start VM "small": host "virt2" is active, but virtxd on it does not answer',
  });
  a.inventory.setConditions(b.uuid, []);
  assert.equal((await a.send("POST", `/vms/${uuid}/runstate/boot`)).status, 204);
});

Deno.test("a host that cannot be reached is 502, one that is not active 503, both by name", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const uuid = await createOn(cluster, a, b);
  await b.stop();
  const gone = await problem(await a.send("GET", `/vms/${uuid}`));
  assert.equal(gone.status, 502);
  assert.match(
    gone.detail,
    /^Cannot get the definition, state and statistics of VM "small": host "virt2" \(127.0.0.1:\d+\): .*connection refused/,
  );
  cluster.turn(1, HostState.failed);
  assert.deepEqual(await problem(await a.send("GET", `/vms/${uuid}`)), {
    status: 503,
    detail:
      'Cannot get the definition, state and statistics of VM "small": host "virt2" is not active but failed; start Serf and virtxd there',
  });
  const state = await (await a.send("GET", `/vms/${uuid}/runstate`)).json();
  assert.equal(state.runstate, Runstate.none);
});

for (const secured of [false, true]) {
  Deno.test(`a ${secured ? "secured " : ""}host that fails before it answers ends the wait`, async () => {
    await using cluster = await ApiCluster.start(2, {}, { secured });
    const [a, b] = [cluster.host(0), cluster.host(1)];
    const gate = Promise.withResolvers<void>();
    const arrived = Promise.withResolvers<void>();
    b.vms.create = async () => {
      arrived.resolve();
      await gate.promise;
      return numberedUuid(1);
    };
    const answer = a.send("POST", "/vms", { vmdef: SMALL_VMDEF, host: b.uuid });
    await arrived.promise;
    cluster.turn(1, HostState.failed);
    const { status, detail } = await problem(await answer);
    assert.deepEqual([status, /"virt2" failed before it answered/.test(detail)], [503, true]);
    gate.resolve();
  });
}

Deno.test("a request that was passed on is not passed on again", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  const vm = numberedUuid(7);
  // Each of these two believes that the other has it.
  a.inventory.putVm(vmInfo({ uuid: vm, host: b.uuid }));
  b.inventory.putVm(vmInfo({ uuid: vm, host: a.uuid }));
  const looped = await a.send("POST", `/vms/${vm}/runstate/pause`);
  assert.equal(looped.status, 508);
  assert.match((await problem(looped)).detail, new RegExp(`it is for host ${a.uuid}$`));
  assert.equal(c.lines.length, 0);
});

Deno.test("a VM that has just moved is found where it is: once more, and no further", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  const uuid = await createOn(cluster, c, c);
  // For the first host it is still on the second, which knows better.
  a.inventory.replaceVmsOf(c.uuid, []);
  a.inventory.putVm(vmInfo({ uuid, host: b.uuid }));
  const booted = await a.send("POST", `/vms/${uuid}/runstate/boot`, null);
  assert.equal(booted.status, 204, await booted.text());
  assert.equal(c.inventory.vm(uuid)?.runstate, Runstate.running);
  // If the third did not have it either, that is the answer.
  c.inventory.replaceVmsOf(c.uuid, []);
  c.inventory.putVm(vmInfo({ uuid, host: b.uuid }));
  const lost = await a.send("POST", `/vms/${uuid}/runstate/pause`);
  assert.equal(lost.status, 508);
  await lost.body?.cancel();
  const asked = (host: ApiHost) => host.lines.filter((line) => line.fields["op"] === "VmPause").length;
  assert.deepEqual([asked(a), asked(b), asked(c)], [1, 1, 1]);
});

Deno.test("a host that has read a VM at its new host lists it there, although no gossip has arrived", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  const uuid = await createOn(cluster, c, c);
  a.inventory.replaceVmsOf(c.uuid, []);
  a.inventory.putVm(vmInfo({ uuid, host: b.uuid, runstate: Runstate.migrating }));
  const read = await a.send("GET", `/vms/${uuid}`);
  assert.equal(read.status, 200, await read.text());
  assert.deepEqual(Array.from(a.inventory.claimsTo(uuid), ({ host }) => host), [c.uuid]);
});

Deno.test("a VM that has moved while a request waited for it is asked for where it is, of whichever host", async () => {
  await using cluster = await ApiCluster.start(3);
  const [a, b, c] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  for (const asked of [a, b]) {
    const uuid = await createOn(cluster, b, b);
    const arrived = Promise.withResolvers<void>();
    const moved = Promise.withResolvers<void>();
    b.vms.boot = async () => {
      arrived.resolve();
      await moved.promise;
      throw new VirtxError("not_found", "Cannot start VM: there is no such VM");
    };
    const answer = asked.send("POST", `/vms/${uuid}/runstate/boot`, null);
    await arrived.promise;
    // It has gone to the third host, of which those two know that it concerns.
    await c.vms.create({ vmdef: SMALL_VMDEF, host: "" }, uuid);
    b.inventory.removeVm(uuid, Infinity, b.uuid);
    b.inventory.putVm(vmInfo({ uuid, host: c.uuid, runstate: Runstate.poweroff }));
    moved.resolve();
    const booted = await answer;
    assert.equal(booted.status, 204, await booted.text());
    assert.equal(c.inventory.vm(uuid)?.runstate, Runstate.running);
    const id = booted.headers.get("x-virtx-operation");
    const operation = await a.send("GET", `/operations/${id}`);
    assert.equal((await operation.json()).state, "completed");
  }
});

Deno.test("a VM that has come while it was off is asked for here, though its source's word has not arrived", async () => {
  await using cluster = await ApiCluster.start(2);
  const [source, target] = [cluster.host(0), cluster.host(1)];
  for (const asked of [source, target]) {
    const uuid = await createOn(cluster, target, target);
    target.inventory.putVm(vmInfo({ uuid, host: source.uuid, runstate: Runstate.migrating }));
    target.vms.recorded = source.uuid;
    const booted = await asked.send("POST", `/vms/${uuid}/runstate/boot`, null);
    assert.equal(booted.status, 204, await booted.text());
    assert.equal(target.inventory.claimsOf(source.uuid).size, 0);
  }
});

Deno.test("a request for a VM that this host's libvirt has is not passed on, whatever others say", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const uuid = await createOn(cluster, a, a);
  const claim = {
    ...vmInfo({ uuid, host: b.uuid, runstate: Runstate.poweroff }),
    ts: Number.MAX_SAFE_INTEGER,
  };
  for (const { inventory } of cluster.hosts) inventory.putVm(claim);
  const boot = await a.send("POST", `/vms/${uuid}/runstate/boot`, { cloud_init: [] });
  assert.equal(boot.status, 204, await boot.text());
  const off = await a.send("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 });
  assert.equal(off.status, 204, await off.text());
  assert.deepEqual(b.lines.filter((line) => String(line.fields["op"]).startsWith("Vm")), []);
});

for (const runstate of [Runstate.migrating, Runstate.running, Runstate.poweroff]) {
  const claimed = enumName(Runstate, runstate);
  Deno.test(`a member that claims a VM of another host, "${claimed}", gets no request for it`, async () => {
    await using cluster = await ApiCluster.start(3);
    const [owner, rogue, third] = [cluster.host(0), cluster.host(1), cluster.host(2)];
    for (const [asked, isAlone] of [[owner, false], [third, false], [third, true]] as const) {
      const uuid = await createOn(cluster, owner, owner);
      // What hosts of the prototype say is dropped if a host of virtxd says otherwise.
      if (isAlone) asked.inventory.removeVm(uuid, Infinity, owner.uuid);
      for (const { inventory, vms } of [owner, third]) {
        inventory.putVm({ ...vmInfo({ uuid, host: rogue.uuid, runstate }), ts: Number.MAX_SAFE_INTEGER });
        vms.recorded = owner.uuid;
      }
      const seed = [{ name: "ci-userdata", value: "password: secret" }];
      const booted = await asked.send("POST", `/vms/${uuid}/runstate/boot`, { cloud_init: seed });
      assert.equal(booted.status, 204, await booted.text());
      assert.equal(owner.inventory.claimsOf(owner.uuid).get(uuid)?.runstate, Runstate.running);
    }
    assert.deepEqual(rogue.lines, []);
  });
}

Deno.test("a VM that is on its way is answered for by the host that has it", async () => {
  const [here, there] = [numberedUuid(1), numberedUuid(2)];
  const { inventory, vms } = apiFixture({ hostUuid: here });
  const uuid = numberedUuid(3);
  vms.recorded = there;
  const hosts = new VmHosts({ inventory, hostUuid: here, vms, isSecured: false });
  const hostOf = () => hosts.find(uuid, { readsOnly: false });
  inventory.putVm(vmInfo({ uuid, host: there, runstate: Runstate.running }));
  for (
    const [runstate, expected] of [
      [Runstate.startup, there], // it waits here for its memory
      [Runstate.migrating, there], // it has left but for the last of it
      [Runstate.poweroff, here],
      [Runstate.running, here],
    ] as const
  ) {
    inventory.putVm(vmInfo({ uuid, host: here, runstate }));
    assert.equal(await hostOf(), expected);
  }
  inventory.putVm(vmInfo({ uuid, host: there, runstate: Runstate.migrating }));
  inventory.putVm(vmInfo({ uuid, host: here, runstate: Runstate.poweroff })); // cold: it is defined here already
  assert.equal(await hostOf(), there);
});

Deno.test("while the storage does not tell which host has a VM, the one that says so is asked", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const uuid = await createOn(cluster, b, b);
  a.vms.recordedHost = () => Promise.reject(new VirtxError("storage_unavailable", "/vms does not answer"));
  assert.equal((await a.send("POST", `/vms/${uuid}/runstate/boot`)).status, 204);
  a.vms.recordedHost = () => new Promise(() => {}); // it has just begun to hang
  const signal = AbortSignal.timeout(10_000);
  const off = await a.send("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 }, { signal });
  assert.equal(off.status, 204);
});

Deno.test("a VM that this host's libvirt has not, not yet or no longer is asked for elsewhere without the storage", async () => {
  const [here, there] = [numberedUuid(1), numberedUuid(2)];
  const { inventory, vms } = apiFixture({ hostUuid: here });
  const hosts = new VmHosts({ inventory, hostUuid: here, vms, isSecured: false });
  const states = [
    [Runstate.none, Runstate.running], // only its file is here
    [Runstate.startup, Runstate.migrating],
    [Runstate.migrating, Runstate.running],
  ] as const;
  for (const [at, [own, other]] of states.entries()) {
    const uuid = numberedUuid(10 + at);
    inventory.putVm(vmInfo({ uuid, host: here, runstate: own }));
    inventory.putVm(vmInfo({ uuid, host: there, runstate: other }));
    assert.equal(await hosts.find(uuid, { readsOnly: false }), there);
  }
});

Deno.test("a VM that migrates from here is not asked for at a host that the storage does not name", async () => {
  const [here, rogue] = [numberedUuid(1), numberedUuid(2)];
  const { inventory, vms } = apiFixture({ hostUuid: here });
  const uuid = numberedUuid(3);
  vms.recorded = here;
  inventory.putVm(vmInfo({ uuid, host: here, runstate: Runstate.migrating }));
  inventory.putVm(vmInfo({ uuid, host: rogue, runstate: Runstate.running }));
  const hosts = new VmHosts({ inventory, hostUuid: here, vms, isSecured: false });
  assert.equal(await hosts.find(uuid, { readsOnly: false }), here);
});

Deno.test("in a secured cluster, where hosts sign what they say, the storage is not asked for the host of a VM", async () => {
  const [here, there] = [numberedUuid(1), numberedUuid(2)];
  const { inventory, vms } = apiFixture({ hostUuid: here });
  const uuid = numberedUuid(3);
  vms.recorded = numberedUuid(4); // as after a migration by virsh
  inventory.putVm(vmInfo({ uuid, host: there, runstate: Runstate.running }));
  const hosts = new VmHosts({ inventory, hostUuid: here, vms, isSecured: true });
  assert.equal(await hosts.find(uuid, { readsOnly: false }), there);
});

Deno.test("a client that goes away ends a read that was passed on, but not a change", async () => {
  await using cluster = await ApiCluster.start(2);
  const arrived: string[] = [];
  const ended: string[] = [];
  const { promise: aborted, resolve } = Promise.withResolvers<void>();
  const release = Promise.withResolvers<void>();
  await using host = await strangeHost(cluster, async (request) => {
    arrived.push(request.method);
    request.signal.addEventListener("abort", () => {
      ended.push(request.method);
      resolve();
    });
    await Promise.race([release.promise, aborted]);
    if (request.method === "POST") await release.promise;
    return new Response(null, { status: 204 });
  });
  const goAway = async (method: string, path: string) => {
    const client = new AbortController();
    const answer = host.a.send(method, `/vms/${host.vm}${path}`, undefined, { signal: client.signal });
    await until("the request to arrive", () => arrived.includes(method) || undefined, 60_000);
    client.abort();
    await assert.rejects(answer);
  };
  await goAway("POST", "/runstate/pause");
  await goAway("GET", "");
  await aborted;
  assert.deepEqual(ended, ["GET"]);
  release.resolve();
  await until("both requests to be logged", () => host.a.lines.length >= 2 || undefined, 60_000);
  const gone = host.a.lines.find((line) => line.fields["op"] === "VmGet");
  assert.deepEqual([gone?.level, /client disconnected/.test(String(gone?.fields["error"]))], ["info", true]);
});

Deno.test("each kind of operation has its deadline, and 504 names the host that let it pass", async () => {
  await using cluster = await ApiCluster.start(2);
  const release = Promise.withResolvers<void>();
  await using host = await strangeHost(cluster, async () => {
    await release.promise;
    return new Response();
  });
  using client = new PeerClient();
  const known = {
    member: (uuid: string) => cluster.members.get(uuid),
    vector: () => undefined,
    catchUp: () => Promise.resolve(),
  };
  const forwarder = new Forwarder({
    inventory: host.a.inventory,
    others: {
      cluster: {
        ...known,
        states: () => [],
        staleSince: undefined,
        misunderstood: () => {},
        unsure: undefined,
      },
      client,
    },
    unsure: () => undefined,
    timeoutsMs: { read: 10, change: 20, storage: 30 },
  });
  const exchange = {
    request: new Request(`http://localhost/vms/${host.vm}`),
    connection: { loopback: true, principal: LOCAL_USER, client: () => undefined },
    principal: LOCAL_USER,
    fromHost: false,
    id: "r-1",
    isOwnId: false,
    startedMs: 0,
    operation: "VmGet",
    summary: "Get a VM",
    readsOnly: true,
    streams: false,
    target: undefined,
    forwardedTo: undefined,
    tracked: undefined,
    failure: undefined,
    deprecation: undefined,
  };
  for (const [timeoutClass, ms] of [["read", 10], ["change", 20], ["storage", 30]] as const) {
    await assert.rejects(
      forwarder.send(host.b.uuid, {
        exchange,
        bytes: new Uint8Array(),
        timeoutClass,
        tracked: timeoutClass !== "read",
      }),
      (error) =>
        error instanceof VirtxError && error.kind === "timeout" &&
        new RegExp(`^Cannot get VM ".*": host "virt2" .*: no answer within ${ms} ms$`).test(
          error.message,
        ),
    );
  }
  release.resolve();
});

Deno.test("while Serf is away reads say for how long", async () => {
  using client = new PeerClient();
  const silent = {
    member: () => undefined,
    vector: () => undefined,
    states: () => [],
    catchUp: () => Promise.resolve(),
    misunderstood: () => {},
  };
  const cluster = { ...silent, staleSince: 1_000 as number | undefined, unsure: undefined };
  const { call } = apiFixture({ cluster, peers: client, clock: () => 8_400 });
  assert.equal((await call("GET", "/vms")).headers.get("x-virtx-cluster-stale"), "7");
  assert.equal((await call("GET", "/vms")).headers.get("x-virtx-stale"), null);
  cluster.staleSince = undefined;
  assert.equal((await call("GET", "/vms")).headers.get("x-virtx-cluster-stale"), null);
});

Deno.test("a VM that is not known is nowhere only if all hosts have told of theirs", async () => {
  await using cluster = await ApiCluster.start(2);
  const a = cluster.host(0);
  const unknown = numberedUuid(7);
  const paths = [`/vms/${unknown}`, `/vms/${unknown}/runstate`, `/operations/${unknown}`];
  for (const path of paths) assert.equal((await a.send("GET", path)).status, 404, path);
  assert.equal((await a.send("GET", "/vms")).headers.get("x-virtx-incomplete"), null);
  cluster.unsure = 'the VMs of host "virt2\u2026" are not known yet';
  for (const path of paths) {
    const response = await a.send("GET", path);
    assert.deepEqual([response.status, response.headers.get("retry-after")], [503, "1"], path);
    assert.match(
      (await response.json()).detail,
      /, as far as this host knows; but the VMs of host "virt2/,
    );
  }
  const deleted = await a.send("DELETE", `/vms/${unknown}`);
  assert.equal(deleted.status, 503);
  assert.match((await deleted.json()).detail, /virt2/);
  for (const path of ["/vms", "/hosts"]) {
    const { headers } = await a.send("GET", path);
    assert.equal(headers.get("x-virtx-incomplete"), 'the VMs of host "virt2?" are not known yet');
  }
});

Deno.test("a VM is not called gone because the last host has reported while this one looked for it", async () => {
  let reason: string | undefined = "virt2 is not known yet";
  const routing = new Routing({
    hostUuid: numberedUuid(1),
    forwarder: {} as Forwarder,
    unsure: () => reason,
  });
  const request = { exchange: { principal: LOCAL_USER } } as ForwardedRequest;
  const lookHere = () => {
    reason = undefined;
    return Promise.reject(new VirtxError("no_such_vm", "There is no such VM"));
  };
  const ask = async () => await routing.route(request, () => undefined, lookHere);
  await assert.rejects(ask, { code: "inventory_incomplete" });
  await assert.rejects(ask, { code: "no_such_vm" });
});

Deno.test("more answers of another host than there is memory for are refused, not gathered", async () => {
  await using cluster = await ApiCluster.start(2);
  const release = Promise.withResolvers<void>();
  await using host = await strangeHost(cluster, () =>
    new Response(
      new ReadableStream({
        start: (controller) => controller.enqueue(new Uint8Array(12 << 20).fill(0x20)),
        async pull(controller) {
          await release.promise;
          controller.enqueue(new TextEncoder().encode("{}"));
          controller.close();
        },
      }),
      { headers: { "content-type": "application/json" } },
    ));
  const statuses: number[] = [];
  const asking = Array.from({ length: 16 }, async () => {
    const response = await host.a.send("GET", `/vms/${host.vm}`);
    await response.body?.cancel();
    statuses.push(response.status);
  });
  await until("some to be refused", () => statuses.length > 0 || undefined, 60_000);
  assert.deepEqual(new Set(statuses), new Set([503]));
  release.resolve();
  await Promise.all(asking);
  const passed = statuses.filter((status) => status !== 503).length; // 504 if the machine is busy
  assert.ok(passed >= 1 && passed < 16, String(statuses));
});

Deno.test("lists tell which hosts run what does not heed all that is on shared storage", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = cluster.hosts;
  assert.ok(a && b);
  let limit = 10;
  const runs = async () => { // by another list each time, as one is kept until the inventory changes
    const { items } = await (await a.send("GET", `/hosts?limit=${limit++}`)).json();
    return items.find(({ uuid }: { uuid: string }) => uuid === b.uuid).fields.runs;
  };
  const peer = cluster.members.get(b.uuid)?.peer;
  assert.ok(peer);
  const is = (part: { prototype: boolean }) =>
    cluster.members.set(b.uuid, { peer: { ...peer, ...part }, cstate: HostState.active });
  assert.equal(await runs(), undefined);
  is({ prototype: true });
  assert.equal(await runs(), "prototype");
});
