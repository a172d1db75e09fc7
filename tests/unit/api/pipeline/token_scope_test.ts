// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { sign } from "node:crypto";
import { readSignedList } from "../../../../lib/access/signed_list.ts";
import { explicitScope } from "../../../../lib/model/access/scope_defaults.ts";
import { VisibleEvents } from "../../../../lib/api/events/feed_event.ts";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { DiskManagement, DiskProvisioning, Runstate } from "../../../../lib/model/enums.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { isInScope, type VmScope } from "../../../../lib/model/access/vm_scope.ts";
import { settlesWithin } from "../../../../lib/std/timeout.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { ALL_PARTS } from "../../../support/all_parts.ts";
import { ApiCluster, type ApiHost } from "../../../support/api_cluster.ts";
import { apiFixture } from "../../../support/api_fixture.ts";
import { EventReader } from "../../../support/event_reader.ts";
import { hostEntry, numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";

const HOUR_MS = 3_600_000;
const BLUE = { name: "team", value: "blue" };
const RED = { name: "team", value: "red" };
const MANAGED = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
const PATH = { loopback: false, principal: undefined, client: () => "192.0.2.7" };

Deno.test("a user whose token is for certain VMs can change only these, and sees all", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { app, call } = apiFixture({ access: signer.access });
  type Custom = readonly { name: string; value: string }[];
  const vmdef = (name: string, custom: Custom) => ({
    vmdef: { ...SMALL_VMDEF, name, custom, osdisk: disk(`/vms/ds/${name}.qcow2`, MANAGED) },
    host: "",
  });
  const update = (name: string, custom: Custom) => ({
    vmdef: vmdef(name, custom).vmdef,
    deletestorage: false,
  });
  const madeByOthers = await call("POST", "/vms", vmdef("web1", []));
  const others: string = await madeByOthers.json();
  const request = { name: "blue", role: "operator", expires: Date.now() + HOUR_MS };
  const { token } = await (await call("POST", "/tokens", {
    ...request,
    scope: { name: "web*", custom: BLUE, private: false },
  })).json();
  const asUser = async (method: string, path: string, body?: unknown) => {
    const headers = { "authorization": `Bearer ${token}`, "content-type": "application/json" };
    const content = body === undefined ? {} : { body: JSON.stringify(body) };
    const url = `http://virt1:8080${path}`;
    return await app.fetch(new Request(url, { method, headers, ...content }), PATH);
  };

  const created = await asUser("POST", "/vms", vmdef("web2", [BLUE]));
  assert.equal(created.status, 201);
  const own = await created.json();
  const tuned = (more: Partial<Vmdef>) => {
    const body = update("web2", [BLUE]);
    return { ...body, vmdef: { ...body.vmdef, ...more } };
  };
  assert.equal((await call("PUT", `/vms/${own}`, tuned({ cpu_quota: 50 }))).status, 204);
  const harmless = { cpu_quota: 50, mappings: [], video: "vga" } as const;
  assert.equal((await asUser("PUT", `/vms/${own}`, tuned(harmless))).status, 204);
  const reserved = { cpu_quota: 0, cpu_shares: 9_999, cpu_pin: "0", mappings: ["a"], cloud_init_secret: "a" };
  for (const [field, value] of Object.entries(reserved)) {
    const { detail } = await (await asUser("PUT", `/vms/${own}`, tuned({ [field]: value }))).json();
    assert.match(detail, new RegExp(`cannot change ${field},`));
  }
  const reading = tuned({ disks: [disk("/vms/ds/theirs.qcow2", { readonly: true })] });
  assert.match((await (await asUser("PUT", `/vms/${own}`, reading)).json()).detail, /is not offered/);
  const greedy = { ...vmdef("web3", [BLUE]).vmdef, mappings: ["gpu"] };
  assert.equal((await asUser("POST", "/vms", { vmdef: greedy, host: "" })).status, 403);
  assert.equal((await asUser("POST", `/vms/${own}/runstate/boot`)).status, 204);
  const refused: readonly (readonly [string, string, unknown?])[] = [
    ["POST", `/vms/${others}/runstate/boot`],
    ["DELETE", `/vms/${others}`, { deletestorage: true }],
    ["POST", "/vms", vmdef("web3", [RED])],
    ["POST", "/vms", vmdef("db1", [BLUE])],
    ["POST", "/vms", { ...vmdef("web3", [BLUE]), clone_of: others }],
    ["POST", "/vms", { ...vmdef("web3", [BLUE]), clone_of: numberedUuid(404) }],
    ["PUT", `/vms/${own}`, update("web2", [RED])],
    ["PUT", `/vms/${others}`, update("web1", [BLUE])],
    ["DELETE", `/operations/${madeByOthers.headers.get("x-virtx-operation")}`],
  ];
  for (const [method, path, body] of refused) {
    const response = await asUser(method, path, body);
    const { status, detail } = await response.json();
    assert.deepEqual([path, status], [path, 403], detail);
    assert.match(detail, /your token is for the VMs with name web\*, team=blue/);
  }
  const cancelled = await asUser("DELETE", `/operations/${created.headers.get("x-virtx-operation")}`);
  assert.equal((await cancelled.json()).code, "operation_ended", "what this token began is its own");

  const { items } = await (await asUser("GET", "/vms")).json();
  assert.equal(items.length, 2);
  assert.equal((await asUser("GET", `/vms/${others}`)).status, 200);

  const { items: [listed] } = await (await call("GET", "/tokens")).json();
  assert.deepEqual(listed.scope, { name: "web*", custom: BLUE, networks: [], firewalls: [] });
  for (
    const wrong of [{ role: "admin", scope: { name: "a" } }, { scope: {} }, { scope: { host: "virt1" } }]
  ) {
    assert.equal((await call("POST", "/tokens", { ...request, name: "x", ...wrong })).status, 400);
  }
  // An earlier version knows no limits, and must not take such a token for one without.
  const { list } = JSON.parse(await Deno.readTextFile(hosts.path("latest")));
  assert.deepEqual(JSON.parse(list).tokens, []);
});

Deno.test("a star in a name stands for anything, and nothing else has a meaning", () => {
  const matches = (name: string, pattern: string) => isInScope({ name, custom: [] }, { name: pattern });
  for (const [name, pattern] of [["web1", "web*"], ["web", "web*"], ["a.b", "a.b"], ["x-db-1", "*db*"]]) {
    assert.ok(matches(name ?? "", pattern ?? ""), pattern);
  }
  for (
    const [name, pattern] of [
      ["aweb1", "web*"],
      ["axb", "a.b"],
      ["web", "we"],
      ["a\nb", "a.b"],
      ["aba", "ab*ba"],
      ["ba", "*a*b*"],
    ]
  ) {
    assert.ok(!matches(name ?? "", pattern ?? ""), pattern);
  }
});

/** Two hosts with a VM each, and a token for the first host. */
async function withTokenForHost(scope: VmScope = {}) {
  await using held = new AsyncDisposableStack();
  const hosts = held.use(await AccessHosts.create());
  const { access } = held.use(await hosts.open({ isSigner: true }));
  const cluster = held.use(
    await ApiCluster.start(2, { access, disks: ALL_PARTS.disks, features: ALL_PARTS.features }),
  );
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const vms: string[] = [];
  for (const [at, host] of [a, b].entries()) {
    const osdisk = disk(`/vms/ds/web${at}.qcow2`, MANAGED);
    const body = { vmdef: { ...SMALL_VMDEF, name: `web${at}`, osdisk }, host: "" };
    vms.push(await (await host.call("POST", "/vms", body)).json());
  }
  cluster.gossip();
  const { text } = await access.createToken({
    name: "a-only",
    role: "operator",
    expires: Date.now() + HOUR_MS,
    by: "local",
    scope: explicitScope({ hosts: [a.uuid], ...scope }, "operator"),
  });
  const ask = async (host: ApiHost, method: string, path: string, body?: unknown) => {
    const headers = { "authorization": `Bearer ${text}`, "content-type": "application/json" };
    const content = body === undefined ? {} : { body: JSON.stringify(body) };
    return await host.app.fetch(new Request(`http://virt1${path}`, { method, headers, ...content }), PATH);
  };
  const moved = held.move();
  return { cluster, a, b, vms, ask, [Symbol.asyncDispose]: () => moved.disposeAsync() };
}

Deno.test("a token for a host shows and changes nothing of others, whichever host is asked", async () => {
  await using scene = await withTokenForHost();
  const { a, b, vms: [own = "", foreign = ""], ask } = scene;
  const uuids = async (host: ApiHost, path: string) => {
    const { items } = await (await ask(host, "GET", path)).json();
    return items.map(({ uuid }: { uuid: string }) => uuid);
  };
  const vmdef = { ...SMALL_VMDEF, name: "new", osdisk: disk("/vms/ds/new.qcow2", MANAGED) };
  for (const host of [a, b]) {
    // Somebody who may see everything has asked the same before, so that answers are cached.
    const all = await host.call("GET", "/vms");
    assert.equal((await all.json()).items.length, 2);
    assert.deepEqual(await uuids(host, "/vms"), [own]);
    assert.notEqual((await ask(host, "GET", "/vms")).headers.get("etag"), all.headers.get("etag"));
    assert.deepEqual(await uuids(host, `/vms?host=${b.uuid}`), []);
    assert.deepEqual(await uuids(host, "/hosts"), [a.uuid]);
    const { items } = await (await ask(host, "GET", "/operations")).json();
    assert.deepEqual(items.map(({ vm }: { vm: string }) => vm), [own]);
    assert.equal((await ask(host, "GET", "/metrics")).status, host === a ? 200 : 403);
    for (const path of [`/vms/${own}`, `/vms/${own}/runstate`, `/hosts/${a.uuid}`, "/whoami"]) {
      assert.equal((await ask(host, "GET", path)).status, 200, path);
    }
    assert.equal((await ask(host, "GET", `/vms/${numberedUuid(99)}/runstate`)).status, 404);
    const refused: readonly (readonly [string, string, unknown?])[] = [
      ["GET", `/vms/${foreign}`],
      ["GET", `/vms/${foreign}/runstate`],
      ["GET", `/vms/${numberedUuid(99)}/backups`],
      ["GET", `/hosts/${b.uuid}`],
      ["GET", `/hosts/${b.uuid}/domains?name=x`],
      ["GET", `/operations?host=${b.uuid}`],
      ["GET", "/loglevel"],
      ["POST", `/vms/${foreign}/runstate/boot`],
      ["POST", "/vms", { vmdef, host: b.uuid }],
      ["POST", `/vms/${own}/runstate/migrate`, { host: b.uuid, migration_type: 0 }],
      ["POST", `/vms/${own}/runstate/migrate`, { host: "", migration_type: 0 }],
    ];
    for (const [method, path, body] of refused) {
      const response = await ask(host, method, path, body);
      const { items } = await response.json();
      if (items !== undefined) assert.deepEqual(items, [], path);
      else assert.equal(response.status, 403, `${method} ${path}`);
    }
  }
  assert.equal(
    (await ask(b, "POST", "/vms", { vmdef, host: "" })).status,
    403,
    "that would be the other host",
  );
  assert.equal((await ask(b, "POST", "/vms", { vmdef, host: a.uuid })).status, 201);
});

Deno.test("the events for a token for a host are about this one alone", async () => {
  await using scene = await withTokenForHost();
  const { a, b, vms: [own = "", foreign = ""], ask } = scene;
  await using events = await new EventReader(await ask(b, "GET", "/events")).opened();
  const put = (uuid: string, host: string) =>
    b.inventory.putVm(vmInfo({ uuid, host, ts: Date.now() + 1_000 }));
  put(foreign, b.uuid);
  b.inventory.putHost(hostEntry({ uuid: b.uuid, ts: 9 }));
  await b.call("POST", `/vms/${foreign}/runstate/pause`);
  put(own, a.uuid);
  const [first] = await events.take(1);
  assert.deepEqual([first?.name, JSON.parse(first?.data ?? "").uuid], ["vm", own]);
});

Deno.test("a token for a host does not tell that another one has a VM as well", async () => {
  await using scene = await withTokenForHost();
  const { a, b, vms: [own = ""], ask } = scene;
  await using events = await new EventReader(await ask(b, "GET", "/events")).opened();
  b.inventory.putVm(vmInfo({ uuid: own, host: b.uuid, runstate: Runstate.poweroff }));
  b.inventory.putVm(vmInfo({ uuid: own, host: a.uuid, ts: Date.now() + 1_000 }));
  const othersIn = async (answer: Response) => {
    const { items } = await answer.json();
    return items.find(({ uuid }: { uuid: string }) => uuid === own).fields.otherhosts;
  };
  assert.deepEqual(await othersIn(await b.call("GET", "/vms")), [b.uuid]);
  assert.equal(await othersIn(await ask(b, "GET", "/vms")), undefined);
  const [event] = await events.take(1);
  const { uuid, fields } = JSON.parse(event?.data ?? "");
  assert.deepEqual([uuid, fields.host, fields.otherhosts], [own, a.uuid, undefined]);
});

Deno.test("a token for a host does not learn the names of others while their VMs are not known", async () => {
  await using scene = await withTokenForHost();
  const { cluster, a, ask } = scene;
  cluster.unsure = 'the VMs of host "virt2" are not known yet';
  const unknown = numberedUuid(99);
  for (const path of ["/vms", `/vms/${unknown}`, `/vms/${unknown}/runstate`]) {
    const everything = await a.call("GET", path);
    const visible = await ask(a, "GET", path);
    assert.equal(visible.status, everything.status);
    assert.match(await everything.text() + everything.headers.get("x-virtx-incomplete"), /virt2/);
    const told = await visible.text() + visible.headers.get("x-virtx-incomplete");
    assert.match(told, /the VMs of some hosts are not known yet/);
    assert.doesNotMatch(told, /virt2/);
  }
});

Deno.test("a token for a host hears of its VMs until they leave it", () => {
  const [here, there] = [numberedUuid(1000), numberedUuid(2000)];
  const inventory = new Inventory();
  for (const uuid of [here, there]) inventory.putHost(hostEntry({ uuid }));
  inventory.putVm(vmInfo({ uuid: numberedUuid(1), host: here }));
  inventory.putVm(vmInfo({ uuid: numberedUuid(2), host: there }));
  const visible = new VisibleEvents([here], inventory);
  const vm = (number: number, host: string | undefined): string | undefined => {
    const event = { type: "vm", vm: numberedUuid(number), host, render: () => "shown" } as const;
    return visible.take(event)?.render({ types: new Set() });
  };
  const removed = (number: number) => JSON.stringify({ uuid: numberedUuid(number), removed: true });
  assert.deepEqual([vm(1, here), vm(2, there), vm(2, undefined)], ["shown", undefined, undefined]);
  assert.deepEqual([vm(1, there), vm(1, there), vm(1, here)], [removed(1), undefined, "shown"]);
  assert.deepEqual([vm(1, undefined), vm(1, undefined)], [removed(1), undefined]);
  for (const type of ["host", "operation"] as const) {
    const event = (host: string) => visible.take({ type, vm: undefined, host, render: () => "" });
    assert.deepEqual([event(here) !== undefined, event(there)], [true, undefined]);
  }
});

Deno.test("the VMs of a token have no more together than it allows, also if several are made at once", async () => {
  await using scene = await withTokenForHost({ limits: { vms: 4, vcpus: 4, memory: 4_096, disk: 40 } });
  const { a, b, vms: [first = ""], ask } = scene;
  const definition = (name: string, o: { cores?: number; memory?: number; size?: number } = {}) => ({
    ...SMALL_VMDEF,
    name,
    cpudef: { ...SMALL_VMDEF.cpudef, nodes: 1, sockets: 1, cores: o.cores ?? 1 },
    memory: { ...SMALL_VMDEF.memory, total: o.memory ?? 512 },
    osdisk: disk(`/vms/ds/${name}.qcow2`, { ...MANAGED, size: o.size ?? 8 }),
  });
  const create = async (vmdef: Vmdef, host = a) => await ask(host, "POST", "/vms", { vmdef, host: a.uuid });
  const refusal = async (response: Response) => {
    const { code, detail } = await response.json();
    assert.deepEqual([response.status, code], [403, "limit_exceeded"], detail);
    return detail;
  };
  assert.match(
    await refusal(await create(definition("big", { size: 33 }))),
    /^Disk quota exceeded: 33 MiB requested, 32 MiB of 40 MiB left/,
  );
  assert.match(
    await refusal(await create(definition("big", { memory: 4_096 }), b)),
    /^Memory quota exceeded: 4 GiB requested, .* of 4 GiB left$/,
  );
  assert.match(
    await refusal(await create(definition("big", { cores: 4 }))),
    /^vCPU quota exceeded: 4 requested, 3 of 4 left$/,
  );

  const answers = await Promise.all(["x1", "x2", "x3", "x4", "x5"].map((name) => create(definition(name))));
  assert.deepEqual(answers.map(({ status }) => status).toSorted(), [201, 201, 201, 403, 403]);
  const created = await answers.find(({ status }) => status === 201)?.json();
  const update = async (vmdef: Vmdef) =>
    await ask(a, "PUT", `/vms/${created}`, { vmdef, deletestorage: false });
  const { def } = await (await ask(a, "GET", `/vms/${created}`)).json();
  assert.match(await refusal(await update({ ...def, cpudef: { ...def.cpudef, cores: 2 } })), /vCPU quota/);
  const racing = { vmdef: { ...def, memory: { ...def.memory, total: 1 } }, apply: "next" };
  assert.match(await refusal(await ask(a, "PUT", `/vms/${created}`, racing)), /without --apply/);
  assert.equal((await update({ ...def, memory: { ...def.memory, total: 256 } })).status, 204);
  assert.equal((await ask(a, "POST", `/vms/${first}/runstate/boot`)).status, 204);
  const running = (await (await ask(a, "GET", `/vms/${first}`)).json()).def;
  const less = { vmdef: { ...running, memory: { ...running.memory, total: 1 } }, apply: "next" };
  assert.match(await refusal(await ask(a, "PUT", `/vms/${first}`, less)), /only shrink while it is off/);

  // An administrator gives the team more than it may have.
  assert.equal((await a.call("POST", "/vms", { vmdef: definition("extra"), host: "" })).status, 201);
  const booted = await ask(a, "POST", `/vms/${created}/runstate/boot`);
  assert.match(await refusal(booted), /^VM quota exceeded: 5 of 4 used$/);
  assert.equal((await ask(a, "DELETE", `/vms/${created}`)).status, 204);
});

Deno.test("a change that takes long counts for the limits of its token, and delays no other", async () => {
  await using scene = await withTokenForHost({ limits: { vms: 3 } });
  const { a, ask } = scene;
  const create = (name: string) => {
    const osdisk = disk(`/vms/ds/${name}.qcow2`, MANAGED);
    return ask(a, "POST", "/vms", { vmdef: { ...SMALL_VMDEF, name, osdisk }, host: "" });
  };
  const written = Promise.withResolvers<void>();
  a.vms.gate = written.promise;
  const slow = create("slow");
  await until("the first change to begin", async () => {
    const { items } = await (await a.call("GET", "/operations?state=running")).json();
    return items.length > 0 || undefined;
  }, 60_000);
  a.vms.gate = Promise.resolve();
  const quick = create("quick");
  assert.ok(await settlesWithin(60_000, quick), "it waits for the first change");
  assert.equal((await quick).status, 201);
  const { status, detail } = await (await create("third")).json();
  assert.deepEqual([status, /1 requested, 0 of 3 left/.test(detail)], [403, true], detail);
  written.resolve();
  assert.equal((await slow).status, 201);
  assert.equal((await create("third")).status, 403);
});

Deno.test("a version that does not know all limits of a token refuses it", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { access, credentials } = signer;
  const token = { role: "operator", expires: Date.now() + HOUR_MS, by: "local" } as const;
  const scope = { hosts: [numberedUuid(1000)], limits: { vms: 1 } };
  const { text } = await access.createToken({
    ...token,
    name: "confined",
    scope: explicitScope(scope, "operator"),
  });
  assert.deepEqual(access.userOf(text)?.scope, scope);
  const stored = await Deno.readTextFile(hosts.path("latest"));
  const list = JSON.parse(JSON.parse(stored).list);
  assert.deepEqual([list.tokens, list.limited], [[], []], "where earlier versions look");
  const [confined] = list.confined;
  const later = { ...confined, scope: { ...scope, limits: { vms: 1, nets: 1 } } };
  const changed = JSON.stringify({ ...list, confined: [later, confined] });
  const signature = sign(
    "sha256",
    new TextEncoder().encode(`virtx-access-1\n${changed}`),
    hosts.authority.key,
  );
  const signed = JSON.stringify({ format: 1, list: changed, signature: signature.toString("base64") });
  assert.deepEqual(readSignedList(signed, credentials.current).tokens, [confined]);
});
