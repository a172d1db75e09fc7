// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { TokenRequest } from "../../../../lib/access/access_control.ts";
import { explicitScope } from "../../../../lib/model/access/scope_defaults.ts";
import type { RequestsOfConnection } from "../../../../lib/api/pipeline/exchange.ts";
import { creatorFor } from "../../../../lib/model/access/visitor.ts";
import { ApiCluster, type ApiHost } from "../../../support/api_cluster.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";

const BLUE = { name: "team", value: "blue" };
const GREEN = { name: "team", value: "green" };

/** What these scopes do not list is unrestricted. */
function asRequested(grant: Partial<TokenRequest>): Partial<TokenRequest> {
  return { ...grant, scope: grant.scope && explicitScope(grant.scope, "operator") };
}

/** `owner` has a VM of team blue and changes the list. `stale` only reads that on request. */
async function twoHosts(grant: Partial<TokenRequest>) {
  await using held = new AsyncDisposableStack();
  const lists = held.use(await AccessHosts.create());
  const { access } = held.use(await lists.open({ isSigner: true }));
  const { access: staleAccess } = held.use(await lists.open({ name: "virt2", readMs: 3_600_000 }));
  const request = { name: "ann", role: "operator", expires: Date.now() + 600_000, by: "local" } as const;
  const { text } = await access.createToken({ ...request, ...asRequested(grant) });
  await staleAccess.refresh();
  const cluster = held.use(
    await ApiCluster.start(2, (at) => ({ access: at ? staleAccess : access }), { secured: true }),
  );
  const [owner, stale] = [cluster.host(0), cluster.host(1)];
  const vm = await (await owner.call("POST", "/vms", { vmdef: { ...SMALL_VMDEF, custom: [BLUE] }, host: "" }))
    .json();
  cluster.gossip();
  const conditions = new Set<() => boolean>();
  const connection = {
    hangUpUnless: (
      holds: () => boolean,
    ) => (conditions.add(holds), { [Symbol.dispose]: () => conditions.delete(holds) }),
  } as unknown as RequestsOfConnection;
  const send = async ({ app }: ApiHost, line: string, body?: unknown) => {
    const [method = "", path] = line.split(" ");
    const headers = { "authorization": `Bearer ${text}`, "content-type": "application/json" };
    return await app.fetch(
      new Request(`https://localhost${path}`, { method, headers, body: JSON.stringify(body) }),
      { loopback: false, principal: undefined, client: () => "192.0.2.7", held: connection },
    );
  };
  const moved = held.move();
  return {
    access,
    staleAccess,
    owner,
    stale,
    vm,
    conditions,
    send,
    change: (parts: Partial<TokenRequest>) =>
      access.updateToken("ann", { ...asRequested(parts), reset_scope: true }),
    startByStaleHost: async () => (await send(stale, `POST /vms/${vm}/runstate/boot?dry_run=true`)).status,
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}

Deno.test("a forwarded request is judged by the newer list of the host that acts", async () => {
  await using hosts = await twoHosts({});
  const allowed = await hosts.startByStaleHost();
  assert.ok(allowed < 300);
  const cases: [Partial<TokenRequest>, number][] = [
    [{ role: "viewer" }, 403],
    [{ role: "operator", scope: { custom: GREEN } }, 403],
    [{ scope: { custom: GREEN, private: true } }, 404],
    [{ scope: { custom: BLUE } }, allowed],
    [{ scope: { hosts: [hosts.stale.uuid] } }, 403],
  ];
  for (const [parts, status] of cases) {
    await hosts.change(parts);
    assert.equal(await hosts.startByStaleHost(), status, JSON.stringify(parts));
  }
  await hosts.access.revokeToken("ann");
  await hosts.access.createToken({ name: "ann", role: "admin", expires: Date.now() + 60_000, by: "local" });
  assert.equal(await hosts.startByStaleHost(), 401, "a namesake");
});

Deno.test("a forwarded request is judged by the owner that the VM has at its host", async () => {
  await using hosts = await twoHosts({ scope: { custom: BLUE } });
  assert.ok(await hosts.startByStaleHost() < 300);
  const handedOver = await hosts.owner.call("PUT", `/vms/${hosts.vm}`, {
    vmdef: { ...SMALL_VMDEF, custom: [GREEN] },
    deletestorage: false,
  });
  assert.ok(handedOver.ok);
  assert.deepEqual(hosts.stale.inventory.vm(hosts.vm)?.custom, [BLUE]);
  assert.equal(await hosts.startByStaleHost(), 403);
});

Deno.test("an event stream ends if its user may see less, and resyncs if the user may see more", async () => {
  await using hosts = await twoHosts({ scope: { custom: GREEN, private: true } });
  const reader = (await hosts.send(hosts.owner, "GET /events")).body?.pipeThrough(new TextDecoderStream())
    .getReader();
  await reader?.read();
  const isOpenAfter = async (parts: Partial<TokenRequest>) => {
    await hosts.change(parts);
    return [...hosts.conditions].map((holds) => holds());
  };
  assert.deepEqual(await isOpenAfter({ scope: { custom: GREEN, private: true, limits: { vms: 3 } } }), [
    true,
  ]);
  assert.deepEqual(await isOpenAfter({ role: "viewer", scope: undefined }), [true]);
  assert.match((await reader?.read())?.value ?? "", /^event: resync\n.*your scope has changed/);
  assert.deepEqual(await isOpenAfter({ scope: { custom: GREEN, private: true } }), [false]);
  await reader?.cancel();
  await new Promise((resolve) => setTimeout(resolve));
  assert.equal(hosts.conditions.size, 0, "a stream that has ended must not close its connection later");
});

Deno.test("a visitor grants no access, but can take it away", async () => {
  await using hosts = await twoHosts({
    role: "admin",
    by: creatorFor({ name: "home", id: numberedUuid(9) }),
  });
  const expires = Date.now() + 3_600_000;
  await hosts.access.createToken({ name: "ci", role: "viewer", expires, by: "local" });
  const refused: [string, unknown][] = [
    ["POST /tokens", { name: "mine", role: "admin", expires }],
    ["PUT /tokens/ann", { expires }],
    ["PUT /tokens/ci", { role: "admin" }],
    ["PUT /oidc/groups/mine", { role: "operator", scope: { name: "*" } }],
  ];
  for (const [line, body] of refused) {
    const response = await hosts.send(hosts.owner, line, body);
    assert.match((await response.json()).detail, /a visitor cannot grant access/, line);
    assert.equal(response.status, 403);
  }
  assert.equal((await hosts.send(hosts.owner, "DELETE /tokens/ci")).status, 204);
});
