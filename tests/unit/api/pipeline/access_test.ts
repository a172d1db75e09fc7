// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Authentication } from "../../../../lib/api/pipeline/authentication.ts";
import { explicitScope } from "../../../../lib/model/access/scope_defaults.ts";
import type { Exchange } from "../../../../lib/api/pipeline/exchange.ts";
import { forwardedHeaders } from "../../../../lib/api/pipeline/forwarded_messages.ts";
import type { HostUseCases } from "../../../../lib/vm/interfaces/use_cases.ts";
import { ANYONE, LOCAL_USER, type Principal } from "../../../../lib/model/access/principal.ts";
import { ALL_PARTS, featureSurfaces } from "../../../support/all_parts.ts";
import { ApiCluster } from "../../../support/api_cluster.ts";
import { apiFixture, HERE } from "../../../support/api_fixture.ts";
import { golden } from "../../../support/fixtures.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";

const HOST: Principal = { kind: "host", uuid: numberedUuid(2000) };

/** Tokens of each kind, by the names that `bearer` takes. */
const TOKENS = ["viewer", "operator", "admin", "expired", "revoked"] as const;

/** Who has access to a cluster with these tokens. */
async function withTokens() {
  await using held = new AsyncDisposableStack();
  let now = Date.now();
  const hosts = held.use(await AccessHosts.create());
  const { access } = held.use(await hosts.open({ isSigner: true, clock: () => now }));
  const texts = new Map([["garbage", "vxt_"]]);
  for (const name of TOKENS) {
    const role = name === "expired" || name === "revoked" ? "admin" : name;
    const expires = now + (name === "expired" ? 1_000 : 60_000);
    const { text } = await access.createToken({ name: `a-${name}`, role, expires, by: "local" });
    texts.set(name, text);
    assert.ok(access.userOf(text), name);
  }
  await access.revokeToken("a-revoked");
  now += 1_000;
  const moved = held.move();
  return {
    access,
    bearer: (name: typeof TOKENS[number] | "garbage") => ({ authorization: `Bearer ${texts.get(name)}` }),
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}

/** A connection over the network to a secured host, or to the listener for hosts. */
function from(principal?: Principal) {
  return { loopback: false, principal, client: () => "192.0.2.7" };
}

Deno.test("only the agreed roles may call each operation, which is decided before anything else is checked", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  /** Those who may send requests, with the headers that they send. */
  const senders: Readonly<Record<string, { principal?: Principal; headers?: Record<string, string> }>> = {
    "nobody": {},
    "garbage": { headers: bearer("garbage") },
    "expired": { headers: bearer("expired") },
    "revoked": { headers: bearer("revoked") },
    "viewer": { headers: bearer("viewer") },
    "operator": { headers: bearer("operator") },
    "admin": { headers: bearer("admin") },
    "socket": { principal: LOCAL_USER },
    "host": { principal: HOST },
    "host for viewer": { principal: HOST, headers: { "x-virtx-principal": "viewer ci" } },
  };
  await using cluster = await ApiCluster.start(1, { ...ALL_PARTS, access });
  const { app, call } = cluster.host(0);
  const { paths } = await (await call("GET", "/openapi.json")).json();
  const columns = Object.keys(senders);
  const asked = Object.entries<Record<string, { operationId: string }>>(paths).flatMap(([path, item]) =>
    Object.entries(item).map(async ([method, { operationId }]) => {
      // No operation has this parameter, so who may call it gets 400.
      const url = `http://virt1${path.replace(/\{\w+\}/, "none")}?no-such-parameter`;
      // All at the same time, as an unknown token is only refused after a pause.
      const cells = await Promise.all(
        Object.values(senders).map(async ({ principal, headers }) => {
          const request = new Request(url, { method: method.toUpperCase(), ...(headers && { headers }) });
          const response = await app.fetch(request, from(principal));
          const { code } = await response.json();
          if (response.status === 401) assert.equal(response.headers.get("www-authenticate"), "Bearer");
          else assert.ok(["invalid", "role_required", "denied"].includes(code), `${operationId}: ${code}`);
          return response.status === 400 ? "yes" : `${response.status}`;
        }),
      );
      return [operationId, ...cells];
    })
  );
  const lines = [["operation", ...columns], ...await Promise.all(asked)];
  const widths = lines[0]?.map((_, at) => Math.max(...lines.map((line) => line[at]?.length ?? 0))) ?? [];
  const text = lines.map((line) => line.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join("  ").trimEnd());
  assert.equal(text.join("\n") + "\n", golden("api/access.txt", text.join("\n") + "\n"));
});

Deno.test("pages of other sites call no operation that changes something, and open no WebSocket", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  await using cluster = await ApiCluster.start(1, { ...ALL_PARTS, access });
  const { app, call } = cluster.host(0);
  const { paths } = await (await call("GET", "/openapi.json")).json();
  const origin = { origin: "https://evil.example" };
  const form = { "sec-fetch-site": "cross-site", "content-type": "application/x-www-form-urlencoded" };
  const webSocket = { ...origin, connection: "upgrade", upgrade: "websocket" };
  for (const [path, item] of Object.entries<Record<string, { operationId: string }>>(paths)) {
    for (const [method, { operationId }] of Object.entries(item)) {
      // They may ask for what is only read, but no answer lets them see it: browser_guard_test.ts.
      for (const page of method === "get" ? [webSocket] : [origin, form, webSocket]) {
        for (const principal of [undefined, ANYONE]) {
          const request = new Request(`http://virt1${path.replace(/\{\w+\}/, numberedUuid(1))}`, {
            method: method.toUpperCase(),
            headers: { ...bearer("admin"), ...page },
          });
          const response = await app.fetch(request, from(principal));
          const { detail } = await response.json();
          assert.deepEqual([operationId, response.status], [operationId, 403], detail);
          assert.match(detail, /it comes from a page of another site/);
        }
      }
    }
  }
});

Deno.test("no operation can be called by a name that somebody else's DNS may point here", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  await using cluster = await ApiCluster.start(1, { ...ALL_PARTS, access });
  const { app, call } = cluster.host(0);
  const { paths } = await (await call("GET", "/openapi.json")).json();
  for (const [path, item] of Object.entries<Record<string, { operationId: string }>>(paths)) {
    for (const [method, { operationId }] of Object.entries(item)) {
      const url = `http://evil.example${path.replace(/\{\w+\}/, numberedUuid(1))}`;
      const init = {
        method: method.toUpperCase(),
        headers: { ...bearer("admin"), origin: "http://evil.example" },
      };
      // Over the network, TLS shows a reader whom it asks. Only changes are checked as well.
      for (const loopback of method === "get" ? [true] : [true, false]) {
        const response = await app.fetch(new Request(url, init), { ...from(), loopback });
        const { detail } = await response.json();
        assert.deepEqual([operationId, response.status], [operationId, 403], detail);
        assert.match(detail, /"evil.example" is not known as a name of this host/);
      }
    }
  }
});

/**
 * The operations that leave out what a user may not see, or have nothing of hosts. Think before you add one.
 */
const FILTERED = [
  "ClusterSnapshotList",
  "Search",
  "KeptDiskList",
  "KeptDiskPair",
  "HostStatusList",
  "ProblemList",
  "BackupList",
  "BackupLatest",
  "RemoteVmList",
  "TrashList",
  "PrometheusTargets",
  "ClusterCpu",
  "HostSettingsList",
  "VmList",
  "HostList",
  "Events",
  "OperationList",
  "StorageList",
  "Whoami",
];

const QUERIES: Readonly<Record<string, string>> = {
  BackupConfig: "?name=20260101-000000&file=domain.xml",
  BackupData: "?name=20260101-000000",
  BackupExtents: "?name=20260101-000000",
  BackupScreenshot: "?name=20260101-000000",
  BackupTest: "?name=20260101-000000",
  ScheduleRuns: "?schedule=02:30",
  SnapshotDefinition: "?name=first",
  FirewallExplain: "?from=192.0.2.1&to=192.0.2.2&protocol=icmp",
  Search: "?q=small",
  HostSearch: "?q=small",
  BackupUpdate: "?name=20260101-000000",
  SnapshotDelete: "?name=first",
  SnapshotUpdate: "?name=first",
  HostDomains: "?name=small",
  OvaGet: "?path=/vms/ds/a.ova",
  UploadPut: "?file=a&size=1",
};

Deno.test("a token for another host is good for no operation that shows or changes something of this one", async () => {
  await using tokens = await withTokens();
  const { access } = tokens;
  const list = () => Promise.resolve([{ vm, host: HERE }]);
  const problem = { subject: { kind: "pool", name: "/vms" }, hosts: [{ uuid: HERE }] };
  const stored = {
    problems: { list: () => [problem] },
    trash: { list },
    remoteVms: { list },
    features: featureSurfaces({
      backups: () => ({
        list,
        page: async ({ vm: owners }: { vm: string | ((uuid: string) => boolean) }) => ({
          items: (await list()).filter(({ vm }) => typeof owners === "string" ? owners === vm : owners(vm)),
          missing: [],
        }),
        outOfSight: () => [],
        latest: (items: string[]) => ({ items }),
      }),
    }),
  } as unknown as typeof ALL_PARTS;
  const { app, call } = apiFixture({ ...ALL_PARTS, ...stored, access });
  const created = await call("POST", "/vms", { vmdef: SMALL_VMDEF, host: "" });
  const vm: string = await created.json();
  const ids = {
    vms: vm,
    hosts: HERE,
    operations: created.headers.get("x-virtx-operation"),
    batches: created.headers.get("x-virtx-operation"),
    trash: vm,
    storage: vm,
  };
  const { paths } = await (await call("GET", "/openapi.json")).json();
  const filtered: string[] = [];
  for (const role of ["viewer", "operator"] as const) {
    const scope = explicitScope({ hosts: [numberedUuid(2000)] }, role);
    const token = { name: `elsewhere-${role}`, role, expires: Date.now() + 3_600_000, by: "local", scope };
    const { text } = await access.createToken(token);
    const headers = { "authorization": `Bearer ${text}`, "content-type": "application/json" };
    for (const [path, item] of Object.entries<Record<string, Described>>(paths)) {
      for (const [method, { operationId, requestBody, "x-virtx-access": needed }] of Object.entries(item)) {
        // Images, presets, quotas, schedules, accounts, sessions and the locks of stacks belong to no host.
        if (
          needed === "public" || path.startsWith("/stack-locks/") || path.startsWith("/account") ||
          path === "/schedule-runs" ||
          ["ImageList", "LaunchChoicesGet", "DefaultsGet", "QuotaGet", "SessionBegin", "SessionLink"]
            .includes(
              operationId,
            )
        ) {
          continue;
        }
        const id = ids[path.split("/")[1] as keyof typeof ids] ?? "none";
        const example = requestBody?.content["application/json"]?.example;
        const query = QUERIES[operationId] ?? "";
        const request = new Request(`http://virt1${path.replace(/\{\w+\}/, id)}${query}`, {
          method: method.toUpperCase(),
          headers,
          ...(example !== undefined && { body: JSON.stringify(example) }),
        });
        const response = await app.fetch(request, from());
        if (response.status === 200 && FILTERED.includes(operationId)) {
          filtered.push(operationId);
          if (operationId === "Events") await response.body?.cancel();
          else if (operationId === "PrometheusTargets") assert.deepEqual(await response.json(), []);
          else assert.deepEqual((await response.json()).items ?? [], [], operationId);
          continue;
        }
        const { detail } = await response.json();
        // Each host may have the pool. For this user there is none.
        const expected = operationId === "StorageGet" ? 404 : 403;
        assert.deepEqual([operationId, response.status], [operationId, expected], detail);
      }
    }
  }
  assert.deepEqual(filtered.toSorted(), [...FILTERED, ...FILTERED].toSorted());
});

interface Described {
  readonly operationId: string;
  readonly "x-virtx-access": string;
  readonly requestBody?: {
    readonly content: { readonly "application/json": { readonly example?: unknown } };
  };
}

Deno.test("a token for other VMs is good for no operation that changes one", async () => {
  await using tokens = await withTokens();
  const { access } = tokens;
  const { app, call } = apiFixture({ ...ALL_PARTS, access });
  const created = await call("POST", "/vms", { vmdef: SMALL_VMDEF, host: "" });
  const vm = await created.json();
  const { text } = await access.createToken({
    name: "limited",
    role: "operator",
    expires: Date.now() + 3_600_000,
    by: "local",
    scope: { name: "other*", private: false },
  });
  const headers = { "authorization": `Bearer ${text}`, "content-type": "application/json" };
  const { paths } = await (await call("GET", "/openapi.json")).json();
  let count = 0;
  for (const [path, item] of Object.entries<Record<string, Described>>(paths)) {
    for (const [method, { operationId, requestBody, "x-virtx-access": role }] of Object.entries(item)) {
      // These are about a user's own files: see uploads_test.ts.
      if (role !== "operator" || /^\/(uploads|images|ova)\b/.test(path)) continue;
      if (path.startsWith("/stack-locks/")) continue; // a scope has its own: see unattended_test.ts
      count++;
      const id = /^\/(operations|batches)\//.test(path) ? created.headers.get("x-virtx-operation") : vm;
      const example = operationId === "VmBatch"
        ? { route: "DELETE /vms/{uuid}", items: [{ uuid: vm }] }
        : requestBody?.content["application/json"]?.example;
      const request = new Request(`http://virt1${path.replace(/\{\w+\}/, id)}${QUERIES[operationId] ?? ""}`, {
        method: method.toUpperCase(),
        headers,
        ...(example !== undefined && { body: JSON.stringify(example) }),
      });
      const response = await app.fetch(request, from());
      const answer = await response.json();
      // A batch has the refusal for each of its VMs.
      const { status, detail } = operationId === "VmBatch"
        ? answer.items[0].error
        : { ...answer, status: response.status };
      assert.deepEqual([operationId, status], [operationId, 403], detail);
      assert.match(detail, /your token is for the VMs with name other\*/);
    }
  }
  assert.ok(count >= 12, `${count} operations`);
});

Deno.test("requests on the fast path are checked as well", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  const { app, inventory } = apiFixture({ access });
  const uuid = numberedUuid(1);
  inventory.putVm(vmInfo({ uuid, host: HERE }));
  const ask = async (headers: Record<string, string>) =>
    (await app.fetch(new Request(`http://virt1/vms/${uuid}/runstate`, { headers }), from())).status;
  assert.deepEqual(
    [await ask({}), await ask(bearer("garbage")), await ask(bearer("viewer"))],
    [401, 401, 200],
  );
});

Deno.test("somebody without a token learns nothing of the hosts, and is nobody at other hosts as well", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  const hosts = { unsure: "virt3 has not reported its VMs" } as HostUseCases;
  const { app } = apiFixture({ access, hosts });
  const told = async (headers: Record<string, string>) =>
    (await app.fetch(new Request("http://virt1/healthz", { headers }), from())).headers
      .get("x-virtx-incomplete");
  assert.deepEqual([await told({}), await told(bearer("viewer"))], [null, hosts.unsure]);

  const request = new Request("http://virt1/cluster/hosts");
  const headers = forwardedHeaders(
    { request, connection: from(), id: "r", principal: undefined } as Exchange,
  );
  const sender = new Authentication(access).identify(new Request(request, { headers }), from(HOST));
  assert.deepEqual(sender, { principal: undefined, fromHost: true, listNumber: access.list.current.number });
});

Deno.test("all invalid credentials get the same answer, which says nothing about them", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  const { app } = apiFixture({ access });
  const answers = new Set<string>();
  const headers = [
    undefined,
    bearer("garbage").authorization,
    bearer("expired").authorization,
    bearer("revoked").authorization,
    `${bearer("viewer").authorization}, ${bearer("admin").authorization}`,
    bearer("admin").authorization.replace("Bearer", "Basic"),
    "Basic YWRtaW46",
    "Bearer ",
    "viewer",
  ];
  for (const authorization of headers) {
    const request = new Request("http://virt1/vms", { headers: authorization ? { authorization } : {} });
    const response = await app.fetch(request, from());
    const { instance: _, ...problem } = await response.json();
    answers.add(JSON.stringify([response.status, problem]));
  }
  assert.equal(answers.size, 1);
});

Deno.test("a role that is too low is told which one is needed", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  const { app } = apiFixture({ access });
  const request = new Request("http://virt1/vms", { method: "POST", headers: bearer("viewer") });
  const { code, detail } = await (await app.fetch(request, from())).json();
  assert.equal(code, "role_required");
  assert.equal(detail, 'This request needs the operator role, and "a-viewer" has the role viewer');
});

Deno.test("headers that only hosts may send have no effect if users send them", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  await using cluster = await ApiCluster.start(2, { access });
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const uuid = numberedUuid(7);
  const id = `${a.uuid.slice(0, 8)}-0000-4000-8000-000000000001`;
  const lies = {
    ...bearer("operator"),
    "x-virtx-principal": "admin root",
    "x-virtx-loop": "1",
    "x-virtx-operation": id,
    "x-virtx-arrive-by": "?",
    "x-forwarded-for": "127.0.0.1",
  };
  const send = (method: string, path: string, principal?: Principal) =>
    a.app.fetch(new Request(`http://virt1${path}`, { method, headers: lies }), from(principal));
  const level = await send("PUT", "/loglevel");
  assert.equal(level.status, 403, "the role is that of the token");
  assert.equal(level.headers.get("x-virtx-moment"), null);

  // A request for another host is forwarded, as if X-VirtX-Loop were not there.
  a.inventory.putVm(vmInfo({ uuid, host: b.uuid }));
  const forwarded = await send("POST", `/vms/${uuid}/runstate/boot`);
  assert.notEqual(forwarded.status, 508);
  assert.equal((await send("POST", `/vms/${uuid}/runstate/boot`, HOST)).status, 508);
});

Deno.test("the user of a client certificate is named to the next host, which need not know it", async () => {
  await using tokens = await withTokens();
  await using others = await withTokens();
  const fingerprint = "ab".repeat(32);
  const expires = Date.now() + 3_600_000;
  await tokens.access.registerCertificate(
    { name: "ada", role: "operator", expires, by: "local" },
    { fingerprint, validUntil: expires },
  );
  await using cluster = await ApiCluster.start(2, (at) => ({ access: (at === 0 ? tokens : others).access }), {
    secured: true,
  });
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const request = new Request("http://virt1/vms", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ vmdef: SMALL_VMDEF, host: b.uuid }),
  });
  const response = await a.app.fetch(request, { ...from(), certificate: fingerprint });
  assert.equal(response.status, 201, await response.text());
  assert.deepEqual(b.operations.list({ limit: 2 }).map(({ by }) => by), ["ada"]);
});

Deno.test("a host acts for the user that it names, and for nobody if it cannot be understood", async () => {
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  const { app, operations } = apiFixture({ access });
  const create = (headers: Record<string, string>, principal?: Principal) =>
    app.fetch(
      new Request("http://virt1/vms", {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify({ vmdef: SMALL_VMDEF }),
      }),
      from(principal),
    );
  const named = (text: string) => create({ "x-virtx-principal": text }, HOST);
  assert.equal((await named("operator ci")).status, 201);
  assert.equal(operations.list({ limit: 1 })[0]?.by, "ci");
  assert.equal((await named("viewer ci")).status, 403);
  for (const text of ["", "root ci", "admin", "admin a b", "admin ci, admin ci"]) {
    assert.equal((await named(text)).status, 401, text);
  }
  assert.equal((await create({}, HOST)).status, 403, "hosts change nothing on their own behalf");
  assert.equal(
    (await create(bearer("admin"), HOST)).status,
    403,
    "tokens are not for the listener for hosts",
  );
});

Deno.test("the log and the operations tell who it was", async () => {
  await using cluster = await ApiCluster.start(2);
  const [a, b] = [cluster.host(0), cluster.host(1)];
  const created = await a.send("POST", "/vms", { vmdef: SMALL_VMDEF, host: b.uuid });
  assert.equal(created.status, 201);
  const id = created.headers.get("x-virtx-operation");
  assert.equal((await (await a.send("GET", `/operations/${id}`)).json()).by, "anyone");
  assert.equal(a.lines.find(({ fields }) => fields.op === "VmCreate")?.fields.by, "anyone");
});

Deno.test("without credentials, only whether the host is ready is told, not what is wrong", async () => {
  const slow = ["storage /vms is slow"];
  const readiness = { ready: true, reasons: [], degraded: slow, elsewhere: slow };
  await using tokens = await withTokens();
  const { access, bearer } = tokens;
  const { app } = apiFixture({ access, readiness: () => readiness });
  const ask = async (headers: Record<string, string>) =>
    await (await app.fetch(new Request("http://virt1/readyz", { headers }), from())).json();
  assert.deepEqual(await ask({}), { ready: true, degraded: [] });
  assert.deepEqual((await ask(bearer("viewer"))).degraded, readiness.degraded);
  Object.assign(readiness, { ready: false, reasons: ["libvirt is unreachable"] });
  assert.doesNotMatch((await ask({})).detail, /libvirt|storage/);
  assert.match((await ask(bearer("viewer"))).detail, /libvirt is unreachable; storage/);
});
