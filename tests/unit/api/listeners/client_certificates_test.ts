// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { Listeners } from "../../../../lib/api/listeners/listen.ts";
import { dial } from "../../../../lib/client/console.ts";
import type { ClientIdentity } from "../../../../lib/http/transport.ts";
import type { Role } from "../../../../lib/model/access/principal.ts";
import { fingerprintOf, readClientAuthorities } from "../../../../lib/pki/client_certificate.ts";
import { CurrentCredentials } from "../../../../lib/pki/current_credentials.ts";
import { run } from "../../../../scripts/command.ts";
import { apiFixture, HERE } from "../../../support/api_fixture.ts";
import { EventReader } from "../../../support/event_reader.ts";
import { MemoryConsoles } from "../../../support/memory_consoles.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";
import { asVersion1, certifiedQemu, NO_CERTIFICATE, securedHost } from "../../pki/support/credentials.ts";
import { certified } from "../../pki/support/people.ts";

const VM = numberedUuid(1);
const LOCAL = { hostname: "127.0.0.1", port: 0 };
const HOUR_MS = 3_600_000, DAY_MS = 24 * HOUR_MS;

/** A host that takes the certificates of an organisation, and another one that changes the access list. */
async function scene() {
  await using held = new AsyncDisposableStack();
  const hosts = held.use(await AccessHosts.create());
  const { authority } = hosts;
  const time = { aheadMs: 0 };
  const signer = held.use(await hosts.open({ isSigner: true })).access;
  const { access } = held.use(await hosts.open({ name: "virt2", clock: () => Date.now() + time.aheadMs }));
  const tls = new CurrentCredentials((await securedHost({ authority })).credentials);
  const organisation = await certified("organisation");
  const clientAuthorities = readClientAuthorities(organisation.cert, authority.certificate);
  const consoles = new MemoryConsoles();
  const { app, inventory } = apiFixture({ access, consoles });
  inventory.putVm(vmInfo({ uuid: VM, host: HERE }));
  const addresses = [{ ...LOCAL, tls, clientAuthorities }, { ...LOCAL, credentials: tls }, { ...LOCAL, tls }];
  const listeners = held.use(await Listeners.open(app, addresses, { limits: { passMs: 50 } }));
  const [url = "", ofHosts = "", withoutSetting = ""] = listeners.addresses;
  const ada = await certified("ada", { by: organisation });
  const moved = held.move();
  const clientOf = (who?: ClientIdentity) =>
    moved.use(
      Deno.createHttpClient({
        caCerts: [authority.certificate],
        ...(who && { cert: who.cert, key: who.key }),
      }),
    );
  return {
    ...{ hosts, authority, time, signer, access, tls, organisation, ada, consoles },
    ...{ url, ofHosts, withoutSetting, clientOf },
    /** Puts a certificate into the list, also one that the API would refuse. */
    register: (name: string, { cert }: ClientIdentity, role: Role = "operator") =>
      signer.registerCertificate(
        { name, role, expires: Date.now() + HOUR_MS, by: "local" },
        { fingerprint: fingerprintOf(new X509Certificate(cert)), validUntil: Infinity },
      ),
    /** Who a client is taken for, or the status. It asks twice: the second connection resumes the session. */
    async whoami(who?: ClientIdentity, headers: Record<string, string> = {}, at = url) {
      const client = clientOf(who);
      const ask = async () => {
        const response = await fetch(`${at}/whoami`, {
          client,
          headers: { connection: "close", ...headers },
        });
        const { name } = await response.json();
        return response.ok ? name : response.status;
      };
      const first = await ask();
      assert.equal(await ask(), first, "in a session that is resumed");
      return first;
    },
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}

Deno.test("only a certificate that is registered, valid and of the organisation lets somebody in", async () => {
  await using host = await scene();
  const { authority, organisation, ada } = host;
  assert.equal(await host.whoami(ada), 401, "not registered");
  await host.register("ada", ada);
  assert.equal(await host.whoami(ada), "ada");
  assert.equal(await host.whoami(), 401);
  assert.equal(await host.whoami(await certified("ada", { by: organisation })), 401, "only the same name");
  assert.equal(await host.whoami(ada, {}, host.withoutSetting), 401);
  const qemu = await certifiedQemu(authority);
  const refused = {
    foreign: await certified("ada", { by: await certified("organisation") }),
    expired: await certified("ada", { by: organisation, until: Date.now() - HOUR_MS }),
    early: await certified("ada", { by: organisation, until: Date.now() + 3 * DAY_MS }),
    host: { cert: host.tls.current.certificate, key: host.tls.current.key },
    qemu: { cert: qemu.certificate, key: qemu.key },
  };
  for (const [name, who] of Object.entries(refused)) {
    await host.register(name, who);
    await host.access.refresh();
    assert.equal(await host.whoami(who), 401, name);
  }
  host.time.aheadMs = 2 * HOUR_MS;
  assert.equal(await host.whoami(ada), 401, "its registration has ended");
});

Deno.test("a certificate is of no use without its key, neither in the handshake nor as a token", async () => {
  await using host = await scene();
  const { ada, hosts } = host;
  const { id, certificate = "" } = await host.register("ada", ada);
  assert.equal(await host.whoami(ada), "ada");
  const der = new X509Certificate(ada.cert).raw.toString("base64");
  for (const token of [certificate, `vxt_${id}_${certificate}`, der]) {
    assert.equal(await host.whoami(undefined, { authorization: `Bearer ${token}` }), 401);
  }
  // Earlier versions read only the other parts of the list.
  const { certified, ...rest } = JSON.parse(JSON.parse(await Deno.readTextFile(hosts.path("latest"))).list);
  assert.deepEqual([certified.length, rest.tokens, rest.limited, rest.confined], [1, [], [], []]);

  // Unlike the runtime, openssl signs with a key whose secret part is wrong.
  const key = createPrivateKey(ada.key).export({ format: "der", type: "sec1" });
  await Deno.writeTextFile(hosts.dir.at("ada.pem"), ada.cert);
  const ask = async () => {
    await Deno.writeFile(hosts.dir.at("ada.key"), key);
    const identity = ["-cert", hosts.dir.at("ada.pem"), "-key", hosts.dir.at("ada.key"), "-keyform", "DER"];
    return await run(["openssl", "s_client", "-quiet", "-connect", new URL(host.url).host, ...identity], {
      stdin: "GET /whoami HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
    });
  };
  assert.match((await ask()).stdout, /"name":"ada"/);
  key.fill(1, 10, 20);
  const { stdout, stderr } = await ask();
  assert.equal(stdout, "");
  // The connection may end before openssl has read the alert.
  assert.match(stderr, /alert decrypt error|unexpected eof/);
});

Deno.test("only the first certificate of a client counts, whatever follows it", async () => {
  await using host = await scene();
  const { ada } = host;
  await host.register("ada", ada);
  const eve = await certified("eve", { by: host.organisation });
  assert.equal(await host.whoami({ ...eve, cert: eve.cert + ada.cert }), 401);
  assert.equal(await host.whoami({ ...eve, cert: eve.cert + NO_CERTIFICATE }), 401);
  assert.equal(await host.whoami({ ...ada, cert: ada.cert + NO_CERTIFICATE }), "ada");
});

Deno.test("a person's certificate opens nothing that is for hosts, and has only its role", async () => {
  await using host = await scene();
  await host.register("ada", host.ada, "viewer");
  await assert.rejects(host.whoami(host.ada, {}, host.ofHosts), TypeError);
  assert.equal(await host.whoami(host.ada, { "x-virtx-principal": "admin local" }), "ada");
  const response = await fetch(`${host.url}/tokens`, { client: host.clientOf(host.ada) });
  assert.equal((await response.json()).code, "role_required");
});

Deno.test("a request with a token is judged by that alone, whatever certificate comes with it", async () => {
  await using host = await scene();
  await host.register("ada", host.ada, "admin");
  const { text } = await host.signer.createToken({
    name: "ci",
    role: "viewer",
    expires: Date.now() + HOUR_MS,
    by: "",
  });
  const bearer = { authorization: `Bearer ${text}` };
  for (const who of [undefined, host.ada, await certified("stranger", { isAuthority: false })]) {
    assert.equal(await host.whoami(who, bearer), "ci");
  }
  await host.signer.revokeToken("ci");
  await host.access.refresh();
  assert.equal(await host.whoami(host.ada, bearer), 401);
  assert.equal(await host.whoami(host.ada, { authorization: "Basic YTpi" }), 401);
});

Deno.test("pages of other sites cannot use the certificate of their visitor's browser", async () => {
  await using host = await scene();
  await host.register("ada", host.ada);
  assert.equal(await host.whoami(host.ada, { "sec-fetch-site": "none" }), "ada");
  assert.equal(await host.whoami(host.ada, { "sec-fetch-site": "same-origin", origin: host.url }), "ada");
  const credentials = { authorities: host.authority.certificate, identity: host.ada };
  const console = {
    endpoints: [host.url],
    credentials,
    uuid: VM,
    force: false,
    signal: new AbortController().signal,
  };
  const pages: Record<string, string>[] = [
    { "sec-fetch-site": "cross-site" },
    { "sec-fetch-site": "same-site" },
    { origin: "https://evil.example" },
    { origin: "null" },
    { origin: host.url.replace("https:", "http:") },
  ];
  for (const headers of pages) {
    assert.equal(await host.whoami(host.ada, headers), 403, JSON.stringify(headers));
    await assert.rejects(dial({ ...console, headers }), /a page of another site/);
  }
});

Deno.test("a revocation ends the streams and consoles of a certificate, also if it is registered again", async () => {
  await using host = await scene();
  const bob = await certified("bob", { by: host.organisation });
  await host.register("ada", host.ada);
  await host.register("bob", bob);
  const client = host.clientOf(host.ada);
  const events = await new EventReader(await fetch(`${host.url}/events`, { client })).opened();
  const line = await dial({
    endpoints: [host.url],
    credentials: { authorities: host.authority.certificate, identity: bob },
    headers: {},
    uuid: VM,
    force: false,
    signal: new AbortController().signal,
  });
  host.consoles.of(VM).print("login: ");
  assert.equal(new TextDecoder().decode(await line.read()), "login: ");
  await host.signer.revokeToken("bob");
  await host.register("bob", bob, "viewer");
  assert.equal(await line.read(), undefined);
  await host.signer.revokeToken("ada");
  await assert.rejects(events.take(1));
  assert.equal(await host.whoami(host.ada), 401);
});

Deno.test("after the host has got a new certificate, the same clients get in, and no others", async () => {
  await using host = await scene();
  const { credentials } = await securedHost({ authority: host.authority });
  const ofHost = { cert: credentials.certificate, key: credentials.key };
  await host.register("ada", host.ada);
  await host.register("host", ofHost);
  host.tls.replace(credentials);
  assert.deepEqual(
    [await host.whoami(host.ada), await host.whoami(ofHost), await host.whoami()],
    ["ada", 401, 401],
  );
});

Deno.test("a certificate is registered once, until its own end at most, and only if it is fit", async () => {
  await using hosts = await AccessHosts.create();
  await using host = await hosts.open({ isSigner: true });
  const { app } = apiFixture({ access: host.access, clock: Date.now });
  const register = async (name: string, certificate: string) => {
    const scope = { name: "web*", limits: { vms: 1 } };
    const body = JSON.stringify({
      name,
      role: "operator",
      expires: Date.now() + 30 * DAY_MS,
      scope,
      certificate,
    });
    const headers = { "content-type": "application/json" };
    return await (await app.fetch(new Request("http://localhost/tokens", { method: "POST", headers, body })))
      .json();
  };
  const by = await certified("organisation");
  const { cert } = await certified("ada", { by });
  const made = await register("ada", `A remark\r\n${cert.replaceAll("\n", "\r\n")}`);
  const x509 = new X509Certificate(cert);
  assert.deepEqual(
    [made.token, made.certificate, made.expires],
    [undefined, fingerprintOf(x509), Date.parse(x509.validTo)],
  );
  await using other = await hosts.open({ name: "virt2" });
  await other.access.refresh();
  assert.deepEqual(other.access.holderOf(made.certificate), {
    kind: "user",
    name: "ada",
    role: "operator",
    scope: { name: "web*", limits: { vms: 1 }, private: true, networks: [], firewalls: [] },
    login: { token: made.id },
  });
  const unfit = [
    [cert, /the token "ada" has this certificate/],
    ["", /certificate.* must be an X.509 certificate/],
    [asVersion1(cert), /certificate.* must be an X\.509 version 3/],
    [(await certified("old", { by, until: Date.now() - HOUR_MS })).cert, /certificate.* expired on/],
    [
      host.credentials.current.certificate,
      /certificate.* must not be from the CA of a cluster's hosts/,
    ],
  ] as const;
  for (const [pem, reason] of unfit) assert.match((await register("eve", pem)).detail, reason);
  assert.equal(host.access.tokens.length, 1);
});
