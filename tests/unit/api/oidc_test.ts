// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { AuditTrail } from "../../../lib/access/audit_trail.ts";
import { Auditing } from "../../../lib/api/pipeline/auditing.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { Metrics } from "../../../lib/diagnostics/metrics.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import { Operations } from "../../../lib/vm/operations/operations.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { OidcIssuer } from "../../support/oidc_issuer.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { AccessHosts } from "../access/support/access_hosts.ts";

/** The connection of somebody who has to authenticate each request. */
const STRANGER = { loopback: false, principal: undefined, client: () => "192.0.2.7" };

Deno.test("administrators set the issuer, and everybody can find out where to log in", async () => {
  await using issuer = await OidcIssuer.start();
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { app, call } = apiFixture({ access: signer.access });
  const ask = async (path: string) => await app.fetch(new Request(`http://virt1${path}`), STRANGER);
  assert.equal((await ask("/oidc/client")).status, 404);
  assert.equal((await call("GET", "/oidc")).status, 404);

  const { settings } = issuer;
  const wrong = [
    {},
    { ...settings, issuer: "http://id.example.org" },
    { ...settings, keys: "file:///etc/passwd" },
    { ...settings, keys: "http://localhost:1@id.example.org/" },
    { ...settings, client: "" },
    { ...settings, roles: { admin: ["ops"] } },
    { ...settings, secret: "x" },
  ];
  for (const body of wrong) {
    assert.equal((await call("PUT", "/oidc", body)).status, 400, JSON.stringify(body));
  }
  assert.equal(signer.access.oidc, undefined);

  assert.equal((await call("PUT", "/oidc", settings)).status, 204);
  assert.deepEqual(await (await call("GET", "/oidc")).json(), settings);
  assert.deepEqual(await (await ask("/oidc/client")).json(), {
    issuer: issuer.url,
    client: "virtx",
    claim: "groups",
  });
  assert.equal((await ask("/oidc")).status, 401);
  assert.equal((await call("DELETE", "/oidc")).status, 204);
  assert.equal((await ask("/oidc/client")).status, 404);
  assert.deepEqual(issuer.asked, [], "nothing is asked before somebody comes with a token");

  const undiscovered = { ...settings, keys: undefined };
  const noIssuer = await call("PUT", "/oidc", { ...undiscovered, issuer: `${issuer.url}/keys` });
  assert.match(await noIssuer.text(), /is not an OpenID Connect identity provider/);
  assert.equal((await call("PUT", "/oidc", { ...undiscovered, issuer: `${issuer.url}/` })).status, 204);
  assert.deepEqual(await (await call("GET", "/oidc")).json(), settings);
});

Deno.test("people of the issuer have their roles, and the audit trail names them with their subject", async () => {
  await using issuer = await OidcIssuer.start();
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  await signer.access.changeOidc(issuer.settings);
  await using trail = await AuditTrail.open({ directory: hosts.dir.at("audit"), clock: Date.now });
  const operations = new Operations({ host: HERE, clock: Date.now, log: silentLogger });
  const health = new Health();
  const metrics = new Metrics();
  using auditing = new Auditing({ trail, required: true, operations, health, metrics, log: silentLogger });
  const { app } = apiFixture({ access: signer.access, operations, audit: { trail, auditing } });
  const create = async (token: string) => {
    const headers = { "authorization": `Bearer ${token}`, "content-type": "application/json" };
    const body = JSON.stringify({ vmdef: SMALL_VMDEF });
    return await app.fetch(new Request("http://virt1/vms", { method: "POST", headers, body }), STRANGER);
  };
  assert.equal((await create(await issuer.token())).status, 201);
  assert.equal((await create(await issuer.token({ groups: ["staff"] }))).status, 403);
  assert.equal((await create(await issuer.token({ aud: "shop" }))).status, 401);
  const entries = await Array.fromAsync(trail.entries());
  assert.equal(entries.at(-1)?.who, "ada#248");
});

Deno.test("a cluster that is not secured has no issuer, and says how it is secured", async () => {
  await using issuer = await OidcIssuer.start();
  const { call } = apiFixture();
  assert.equal((await call("GET", "/oidc/client")).status, 404);
  const answer = await call("PUT", "/oidc", issuer.settings);
  assert.equal(answer.status, 501);
  assert.match((await answer.json()).detail, /not secured.*virtxd init/);
});
