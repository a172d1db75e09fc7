// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { CaUseCases } from "../../../lib/api/routes/cluster/ca.ts";
import type { HostUseCases } from "../../../lib/vm/interfaces/use_cases.ts";
import { ApiCluster } from "../../support/api_cluster.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { AccessHosts } from "../access/support/access_hosts.ts";

const HOUR_MS = 3_600_000;

function request(changes: Readonly<Record<string, unknown>> = {}) {
  return { name: "ci", role: "operator", expires: Date.now() + HOUR_MS, ...changes };
}

Deno.test("a token is made, shown once, listed without its secret, and revoked by its name or id", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { call } = apiFixture({ access: signer.access });
  const created = await call("POST", "/tokens", request());
  assert.equal(created.status, 201);
  const { token, ...item } = await created.json();
  assert.equal(signer.access.userOf(token)?.name, "ci");
  assert.deepEqual(await (await call("GET", "/tokens")).json(), { items: [item] });
  assert.equal((await (await call("POST", "/tokens", request())).json()).code, "token_exists");
  assert.equal((await call("DELETE", "/tokens/c%69")).status, 204);
  assert.equal((await call("DELETE", "/tokens/ci")).status, 404);
  assert.deepEqual(await (await call("GET", "/tokens")).json(), { items: [] });
  const { id } = await (await call("POST", "/tokens", request())).json();
  assert.equal((await call("DELETE", `/tokens/${id}`)).status, 204);
});

Deno.test("a token with an invalid name, role or expiry is not created", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { call } = apiFixture({ access: signer.access });
  const wrong = [
    { name: "" },
    { name: "a b" },
    { name: "local" },
    { name: "1f2e3d4c5b6a" },
    { name: "a/b" },
    { role: "peer" },
    { expires: Date.now() },
    { expires: Date.now() + 400 * 24 * HOUR_MS },
    { expires: "30d" },
    { token: "vxt_1f2e3d4c5b6a_00" },
  ];
  for (const changes of wrong) {
    assert.equal((await call("POST", "/tokens", request(changes))).status, 400, JSON.stringify(changes));
  }
  assert.deepEqual(signer.access.tokens, []);
});

Deno.test("any host makes and revokes tokens through the one that has the cluster's authority", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await using other = await hosts.open({ name: "virt2" });
  const holders: string[] = [];
  const ca = { signers: { any: () => holders[0] } } as CaUseCases;
  await using cluster = await ApiCluster.start(
    2,
    (at) => at === 0 ? { access: signer.access } : { access: other.access, ca },
  );
  const [a, b] = [cluster.host(0), cluster.host(1)];
  assert.equal((await b.send("POST", "/tokens", request())).status, 503);

  holders.push(a.uuid);
  const { token } = await (await b.send("POST", "/tokens", request())).json();
  assert.ok(other.access.userOf(token), "the host that was asked knows it at once");
  assert.equal((await (await a.send("GET", "/tokens")).json()).items[0].by, "anyone");
  assert.equal((await b.send("DELETE", "/tokens/ci")).status, 204);
  assert.equal(other.access.userOf(token), undefined);
});

Deno.test("a cluster that is not secured has no tokens, and says how it is secured", async () => {
  const { call } = apiFixture();
  for (
    const [method, path, body] of [
      ["GET", "/tokens"],
      ["POST", "/tokens", request()],
      ["DELETE", "/tokens/ci"],
    ] as const
  ) {
    const answer = await call(method, path, body);
    assert.equal(answer.status, 501);
    assert.match((await answer.json()).detail, /not secured.*virtxd init/);
  }
  assert.deepEqual(await (await call("GET", "/whoami")).json(), { name: "local", role: "admin" });
});

Deno.test("a host that is removed can no longer use its certificate, or the answer warns", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await using other = await hosts.open({ name: "virt2" });
  const gone = numberedUuid(5000);
  const certificate = { host: gone, issued: Date.now() - 1 };
  const removed: string[] = [];
  const useCases = {
    remove: (uuid: string) => Promise.resolve(void removed.push(uuid)),
  } as unknown as HostUseCases;
  const remove = async (access: typeof signer.access) =>
    await apiFixture({ access, hosts: useCases }).call("DELETE", `/hosts/${gone}`);
  const unsure = await remove(other.access);
  assert.equal(unsure.status, 204);
  assert.match(
    unsure.headers.get("warning") ?? "",
    /can return with its certificate: .*no reachable host holds the cluster CA/,
  );
  const certain = await remove(signer.access);
  assert.equal(certain.headers.get("warning"), null);
  assert.deepEqual(removed, [gone, gone]);
  assert.ok(signer.credentials.isRevoked(certificate));
});
