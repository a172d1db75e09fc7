// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { connect, type ConnectionOptions } from "node:tls";
import { Listeners, type ListenOptions } from "../../../../lib/api/listeners/listen.ts";
import { dial } from "../../../../lib/client/console.ts";
import { limitsFor } from "../../../../lib/api/listeners/connections.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { CurrentCredentials } from "../../../../lib/pki/current_credentials.ts";
import { BODY_MAX_BYTES } from "../../../../lib/model/limits.ts";
import { AccessHosts } from "../../access/support/access_hosts.ts";
import { apiFixture, HERE } from "../../../support/api_fixture.ts";
import { EventReader } from "../../../support/event_reader.ts";
import { MemoryConsoles } from "../../../support/memory_consoles.ts";
import { eventually } from "../../../support/monitored_host.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { securedHost } from "../../pki/support/credentials.ts";

const VM = numberedUuid(1);
const LOCAL = { hostname: "127.0.0.1", port: 0 };

type SecuredApi = Awaited<ReturnType<typeof secured>>;

/** The API of a secured host that listens by TLS, with a client that trusts the cluster. */
async function secured(options: ListenOptions = {}, isStrict = false) {
  await using held = new AsyncDisposableStack();
  const hosts = held.use(await AccessHosts.create());
  const { access } = held.use(await hosts.open({ isSigner: true }));
  const { authority } = hosts;
  const tls = new CurrentCredentials((await securedHost({ authority })).credentials);
  const consoles = new MemoryConsoles();
  const fixture = apiFixture({ access, consoles });
  fixture.inventory.putVm(vmInfo({ uuid: VM, host: HERE }));
  const listeners = held.use(await Listeners.open(fixture.app, [{ ...LOCAL, tls, isStrict }], options));
  const client = held.use(Deno.createHttpClient({ caCerts: [authority.certificate] }));
  const moved = held.move();
  const [url = ""] = listeners.addresses;
  return {
    ...fixture,
    access,
    authority,
    consoles,
    listeners,
    tls,
    url,
    token: async (role: "viewer" | "operator") => {
      const expires = Date.now() + 3_600_000;
      return (await access.createToken({ name: `a-${role}`, role, expires, by: "local" })).text;
    },
    send: (path: string, token?: string, init: RequestInit = {}) =>
      fetch(url + path, {
        client,
        headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
        ...init,
      }),
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}

Deno.test("over TLS everybody needs a token, and only those who trust the cluster connect", async () => {
  await using host = await secured();
  assert.match(host.url, /^https:/);
  const status = async (path: string, token?: string) => {
    const response = await host.send(path, token);
    await response.body?.cancel();
    return response.status;
  };
  assert.deepEqual([await status("/healthz"), await status("/vms")], [200, 401]);
  assert.equal(await status("/vms", await host.token("viewer")), 200);
  await assert.rejects(fetch(`${host.url}/healthz`), /fetch failed/);
  await assert.rejects(fetch(`${host.url.replace("https", "http")}/healthz`), /fetch failed/);
});

Deno.test("a connection on which no request comes is closed, before the handshake and after it", async () => {
  await using host = await secured({ limits: { ...limitsFor(1_024), headerMs: 2_500, passMs: 50 } });
  const port = Number(new URL(host.url).port);
  using silent = await Deno.connect({ port });
  using greeted = await Deno.connectTls({ port, caCerts: [host.authority.certificate] });
  await greeted.handshake();
  for (const connection of [silent, greeted]) {
    assert.equal(await connection.read(new Uint8Array(1)).catch(() => null), null);
  }
});

Deno.test("a request that is given up does not end the others on its connection", async () => {
  await using host = await secured({ limits: { ...limitsFor(1_024), passMs: 50 } });
  const token = await host.token("operator");
  await using events = await new EventReader(await host.send("/events?types=vm", token)).opened();
  const body = "x".repeat(BODY_MAX_BYTES + 1);
  const refused = await host.send("/vms", token, { method: "POST", body });
  assert.equal(refused.status, 413);
  await refused.body?.cancel();
  assert.equal(host.listeners.connections, 1);
  await delay(2_500); // the connection must outlast the time after which it would be closed
  host.inventory.putVm(vmInfo({ uuid: numberedUuid(2), host: HERE }));
  assert.equal((await events.next())?.name, "vm");
});

Deno.test("large answers that a client does not read keep it from getting others only for a while", async () => {
  await using host = await secured({ limits: { stallMs: 500, passMs: 50 } });
  const token = await host.token("viewer");
  const name = "x".repeat(50_000);
  for (let at = 2; at < 600; at++) host.inventory.putVm(vmInfo({ uuid: numberedUuid(at), host: HERE, name }));
  // Compressed, they would be small.
  const headers = { "authorization": `Bearer ${token}`, "accept-encoding": "identity" };
  const list = () => host.send("/vms", token, { headers });
  const [first, second] = [await list(), await list()];
  assert.deepEqual([first.status, second.status], [200, 200]);
  await eventually("there to be room for a third", async () => {
    const { status, body } = await list();
    await body?.cancel();
    return status === 200;
  });
  await assert.rejects(first.arrayBuffer()); // it is not taken for complete
  await second.body?.cancel();
});

Deno.test("a new certificate is shown to new clients without a gap, and open connections go on", async () => {
  await using host = await secured({ probeMs: 20 });
  const token = await host.token("viewer");
  await using events = await new EventReader(await host.send("/events?types=vm", token)).opened();
  using kept = await KeptConnection.open(host);
  assert.equal(await kept.ask("GET /whoami", token), "HTTP/1.1 200");
  const renewed = (await securedHost({ authority: host.authority })).credentials;
  host.tls.replace(renewed);
  await eventually("the new certificate to be shown", async () => {
    using client = Deno.createHttpClient({ caCerts: [host.authority.certificate], poolMaxIdlePerHost: 0 });
    await (await fetch(`${host.url}/healthz`, { client })).body?.cancel(); // never refused meanwhile
    return await shownSerial(host.url) === renewed.serial;
  });
  assert.equal(await kept.ask("GET /whoami", token), "HTTP/1.1 200"); // it was idle meanwhile
  host.inventory.putVm(vmInfo({ uuid: numberedUuid(2), host: HERE }));
  assert.equal((await events.next())?.name, "vm");
});

Deno.test("a new certificate at one address does not affect another address with the same port", async () => {
  await using host = await secured({ probeMs: 20 });
  const port = Number(new URL(host.url).port);
  const other = { hostname: "127.0.0.2", port, tls: host.tls };
  await using _listeners = await Listeners.open(host.app, [other]); // renewed after 10 s only
  const renewed = (await securedHost({ authority: host.authority })).credentials;
  host.tls.replace(renewed);
  await eventually(
    "the new certificate to be shown",
    async () => await shownSerial(host.url) === renewed.serial,
  );
  using connection = await Deno.connect(other);
  assert.ok(connection.remoteAddr);
});

Deno.test("no client is turned away while certificates are renewed", async () => {
  await using host = await secured({ probeMs: 20 });
  const { hostname, port } = new URL(host.url);
  const failures: string[] = [];
  let isRenewing = true;
  const connectAgainAndAgain = async () => {
    while (isRenewing) {
      try {
        using connection = await Deno.connect({ hostname, port: Number(port) });
        await connection.write(new TextEncoder().encode("GET /healthz HTTP/1.1\r\n\r\n"));
        assert.ok(await connection.read(new Uint8Array(64)), "no answer"); // TLS refuses plain text
      } catch (error) {
        failures.push(String(error));
      }
    }
  };
  const clients = Array.from({ length: 24 }, connectAgainAndAgain);
  for (let renewals = 0; renewals < 10; renewals++) {
    const renewed = (await securedHost({ authority: host.authority })).credentials;
    host.tls.replace(renewed);
    await eventually(
      "the new certificate to be shown",
      async () => await shownSerial(host.url) === renewed.serial,
    );
  }
  isRenewing = false;
  await Promise.all(clients);
  assert.deepEqual(failures, []);
});

/** A connection that is used for one request after the other. */
class KeptConnection implements Disposable {
  readonly #connection: Deno.TlsConn;

  private constructor(connection: Deno.TlsConn) {
    this.#connection = connection;
  }

  static async open({ url, authority }: Pick<SecuredApi, "url" | "authority">): Promise<KeptConnection> {
    const { hostname, port } = new URL(url);
    const caCerts = [authority.certificate];
    return new KeptConnection(await Deno.connectTls({ hostname, port: Number(port), caCerts }));
  }

  /** Returns the beginning of the answer, with its status. Empty if the connection is closed. */
  async ask(request: string, token: string): Promise<string> {
    const text = `${request} HTTP/1.1\r\nHost: virt1\r\nAuthorization: Bearer ${token}\r\n\r\n`;
    await this.#connection.write(new TextEncoder().encode(text));
    const answer = new Uint8Array(4_096);
    const count = await this.#connection.read(answer) ?? 0;
    return new TextDecoder().decode(answer.subarray(0, count)).slice(0, 12);
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }
}

/** The serial number of the certificate that a server shows. */
async function shownSerial(url: string, options: ConnectionOptions = {}): Promise<string> {
  const { hostname: host, port } = new URL(url);
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const socket = connect({ host, port: Number(port), rejectUnauthorized: false, ...options }, () => {
    resolve(socket.getPeerCertificate().serialNumber.toUpperCase());
    socket.destroy();
  });
  socket.on("error", reject);
  return await promise;
}

Deno.test("where 1.3 is the lowest version of TLS, 1.2 is refused, also after a renewal", async () => {
  const old: ConnectionOptions = { minVersion: "TLSv1.2", maxVersion: "TLSv1.2" };
  {
    await using usual = await secured();
    assert.equal(await shownSerial(usual.url, old), usual.tls.current.serial);
  }
  await using host = await secured({}, true);
  await assert.rejects(shownSerial(host.url, old));
  assert.equal(await shownSerial(host.url), host.tls.current.serial);
  host.tls.replace((await securedHost({ authority: host.authority })).credentials);
  await assert.rejects(shownSerial(host.url, old));
  assert.equal(await shownSerial(host.url), host.tls.current.serial);
});

Deno.test("with TLS 1.3 alone, everybody needs a token as well, and no page of another site gets in", async () => {
  await using host = await secured({}, true);
  const status = async (path: string, token?: string, init?: RequestInit) => {
    const response = await host.send(path, token, init);
    await response.body?.cancel();
    return response.status;
  };
  assert.deepEqual([await status("/healthz"), await status("/vms")], [200, 401]);
  const token = await host.token("operator");
  assert.equal(await status("/vms", token), 200);
  const change = (headers: Record<string, string>) =>
    status(`/vms/${VM}/runstate/none`, undefined, {
      method: "POST",
      headers: { authorization: `Bearer ${token}`, ...headers },
    });
  assert.deepEqual(
    [await change({ origin: host.url }), await change({ origin: "https://evil.example" })],
    [404, 403],
  );
  // Headers that count from hosts alone have no effect here either.
  const posing = { "x-virtx-principal": "admin local" };
  assert.equal(await status("/vms", undefined, { headers: posing }), 401);
});

for (const isStrict of [false, true]) {
  const where = isStrict ? ", also with TLS 1.3 alone" : "";
  Deno.test(`a revoked token ends an open event stream and an open console within seconds${where}`, () =>
    endsWithItsToken(isStrict));
}

async function endsWithItsToken(isStrict: boolean): Promise<void> {
  await using host = await secured({}, isStrict);
  const [viewer, operator] = [await host.token("viewer"), await host.token("operator")];
  const events = await new EventReader(await host.send("/events", viewer)).opened();
  const credentials = { authorities: host.authority.certificate, token: operator };
  const line = await dial({
    endpoints: [host.url],
    credentials,
    headers: {},
    uuid: VM,
    force: false,
    signal: new AbortController().signal,
  });
  host.consoles.of(VM).print("login: ");
  assert.equal(new TextDecoder().decode(await line.read()), "login: ");

  const revokedAt = performance.now();
  await host.access.revokeToken("a-viewer");
  await host.access.revokeToken("a-operator");
  await assert.rejects(events.take(1));
  assert.equal(await line.read(), undefined);
  await eventually("the console to be free", () => host.consoles.of(VM).closed);
  assert.ok(performance.now() - revokedAt < 30_000);
  assert.equal((await host.send("/vms", viewer)).status, 401);
}

Deno.test("the end of a token does not cut off the next user of its connection, as behind a proxy", async () => {
  await using host = await secured();
  const [viewer, operator] = [await host.token("viewer"), await host.token("operator")];
  using kept = await KeptConnection.open(host);
  assert.equal(await kept.ask("HEAD /events", viewer), "HTTP/1.1 200");
  await host.access.revokeToken("a-viewer");
  await delay(2_500); // the connection must outlast the checks, which come every second
  assert.equal(await kept.ask("GET /whoami", operator), "HTTP/1.1 200");
});
