// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createTcpServer } from "node:net";
import { createServer } from "node:tls";
import { type HostHandler, HostServer } from "../../../lib/api/listeners/host_server.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { PeerClient, type PeerRequest } from "../../../lib/peers/peer_client.ts";
import { type Authority, foundAuthority } from "../../../lib/pki/authority.ts";
import type { Credentials } from "../../../lib/pki/credentials.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { tlsOptions } from "../../../lib/pki/tls_options.ts";
import { delay } from "../../../lib/std/delay.ts";
import { until } from "../../../scripts/lab/until.ts";
import {
  asVersion1,
  CLUSTER,
  HOST as HERE,
  NO_CERTIFICATE,
  respelled,
  securedHost,
} from "../pki/support/credentials.ts";
import { impostorsAnswer } from "./support/impostor.ts";

const THERE = "0e7f0c2a-0000-4000-8000-000000000002";
const THIRD = "0e7f0c2a-0000-4000-8000-000000000003";
const DAY_MS = 86_400_000;
const PATIENCE_MS = 60_000;

const HOSTNAME = "127.0.0.1";

async function certified(authority: Authority, host: string, now = Date.now()): Promise<Credentials> {
  return (await securedHost({ authority, host, now, addresses: ["192.0.2.1"] })).credentials;
}

/** A host that asks, and one that records what it is asked. */
class Scene implements Disposable {
  readonly heard: string[] = [];
  readonly #held = new DisposableStack();
  #server: HostServer | undefined;
  #port = 0;

  private constructor(
    readonly authority: Authority,
    readonly here: CurrentCredentials,
    readonly there: CurrentCredentials,
    readonly client: PeerClient,
    readonly answer: HostHandler,
  ) {
    this.#held.use(client);
  }

  static async start(
    answer: HostHandler = () => new Response("yes"),
    o: { readonly there?: (authority: Authority) => Promise<Credentials> } = {},
  ): Promise<Scene> {
    const authority = await foundAuthority(CLUSTER, Date.now());
    const here = new CurrentCredentials(await certified(authority, HERE));
    const there = new CurrentCredentials(await (o.there?.(authority) ?? certified(authority, THERE)));
    const scene = new Scene(authority, here, there, new PeerClient({ credentials: here }), answer);
    await scene.serve();
    return scene;
  }

  /** Opens the other host's server, again at the same address. */
  async serve(): Promise<void> {
    const address = { hostname: HOSTNAME, port: this.#port, credentials: this.there };
    const { server, port } = await HostServer.open(address, (request, info) => {
      const { pathname } = new URL(request.url);
      if (pathname !== "/healthz") this.heard.push(`${request.method} ${pathname}`);
      return pathname === "/healthz" ? new Response("ok") : this.answer(request, info);
    });
    this.#port = port;
    this.#server = this.#held.use(server);
  }

  /** Cuts all connections of the other host, and has it listen again. */
  async restart(): Promise<void> {
    this.#server?.[Symbol.dispose]();
    await this.serve();
  }

  async ask(
    method: string,
    path: string,
    o: Partial<PeerRequest> = {},
    client: PeerClient = this.client,
  ): Promise<string> {
    const peer = {
      uuid: THERE,
      name: "virt2",
      address: HOSTNAME,
      port: 8080,
      hostPort: this.#port,
      prototype: false,
      capabilities: new Set<string>(),
    };
    const body = method === "GET" ? undefined : "{}";
    return await client.ask(peer, { method, path, body, ...o }, (response) => response.text());
  }

  [Symbol.dispose](): void {
    this.#held.dispose();
  }
}

Deno.test("requests reach the host by its UUID, whatever address its certificate names", async () => {
  using scene = await Scene.start(async (request) => new Response(`${await request.text()}!`));
  assert.equal(await scene.ask("GET", "/a"), "!");
  assert.equal(await scene.ask("POST", "/b"), "{}!");
  assert.equal(await scene.ask("DELETE", "/c"), "{}!");
  assert.equal(await scene.ask("DELETE", "/d", { body: undefined }), "!");
  assert.deepEqual(scene.heard, ["GET /a", "POST /b", "DELETE /c", "DELETE /d"]);
});

for (
  const [which, there, reason] of [
    ["another host", (authority) => certified(authority, THIRD), /another host answers there/],
    [
      "a host of another cluster",
      async () => (await securedHost({ host: THERE })).credentials,
      /its certificate is not trusted/,
    ],
    [
      "a stranger whose own certificate claims to be of version 1",
      async () => {
        const { credentials } = await securedHost({ host: THERE }); // its authority has the same name as ours
        return { ...credentials, certificate: asVersion1(credentials.certificate) };
      },
      /its certificate is not trusted/,
    ],
    [
      "a host whose certificate has expired",
      (authority) => certified(authority, THERE, Date.now() - 40 * DAY_MS),
      /its certificate is not trusted|has expired/,
    ],
  ] satisfies readonly (readonly [string, (authority: Authority) => Promise<Credentials>, RegExp])[]
) {
  Deno.test(`${which} at the address is told nothing`, async () => {
    using scene = await Scene.start(undefined, { there });
    for (const method of ["GET", "POST"]) {
      await assert.rejects(scene.ask(method, "/secret"), (error) => {
        assert.ok(error instanceof VirtxError);
        assert.equal(error.kind, "unreachable");
        assert.match(error.message, reason);
        return true;
      });
    }
    assert.deepEqual(scene.heard, []);
    assert.deepEqual(scene.here.certificatesOf(THERE), []); // or it could sign in that host's name
  });
}

/** Checks that a server is not believed that has these certificates, but no key, and answers unasked. */
async function assertUnmasked(scene: Scene, chain: string, which: string): Promise<void> {
  const answer = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
  await using impostor = createTcpServer((socket) => {
    socket.on("error", () => {}).resume();
    socket.once("data", (hello: Buffer) => socket.end(impostorsAnswer(hello, chain, answer)));
  });
  await once(impostor.listen(0, HOSTNAME), "listening");
  const address = impostor.address();
  assert.ok(typeof address === "object" && address !== null);
  const peer = { uuid: THERE, name: "virt2", address: HOSTNAME, port: 80, hostPort: address.port };
  for (const method of ["GET", "POST"]) {
    const asking = scene.client.askJson(
      { ...peer, prototype: false, capabilities: new Set<string>() },
      { method, path: "/" },
    );
    await assert.rejects(asking, { kind: "unreachable", message: /its certificate/ }, which);
  }
}

Deno.test("a copy of a host's certificate is of no use without its key, however it is spelled", async () => {
  using scene = await Scene.start();
  const { certificate } = scene.there.current;
  for (const [which, copy] of Object.entries({ "as it is": certificate, ...respelled(certificate) })) {
    await assertUnmasked(scene, copy, which);
  }
});

Deno.test("nonsense behind a forged certificate does not keep that from being checked", async () => {
  using scene = await Scene.start();
  const { certificate } = (await securedHost({ host: THERE })).credentials;
  await assertUnmasked(scene, asVersion1(certificate) + NO_CERTIFICATE, "believed");
});

Deno.test("a host that was removed is asked nothing, also on connections that are open", async () => {
  using scene = await Scene.start();
  await scene.ask("GET", "/before");
  scene.here.revoke(new Map([[THERE, Date.now() + DAY_MS]]));
  for (const method of ["GET", "POST"]) {
    await assert.rejects(scene.ask(method, "/after"), /it was removed from the cluster/);
  }
  assert.deepEqual(scene.heard, ["GET /before"]);
});

Deno.test("a host whose own certificate does not count any more says so, instead of blaming the others", async () => {
  using scene = await Scene.start();
  const { authority } = scene;
  const ask = async (held: CurrentCredentials, says: RegExp) => {
    using client = new PeerClient({ credentials: held });
    for (const method of ["GET", "POST"]) {
      await assert.rejects(scene.ask(method, "/a", {}, client), (error) => {
        assert.ok(error instanceof VirtxError && error.kind === "unreachable");
        assert.match(error.message, says);
        return true;
      });
    }
  };
  await ask(
    new CurrentCredentials(await certified(authority, HERE, Date.now() - 40 * DAY_MS)),
    /this host has expired .* not renewed yet/,
  );
  scene.here.revoke(new Map([[HERE, Date.now() + DAY_MS]]));
  await ask(scene.here, /this host .*virtxd join/);
  assert.deepEqual(scene.heard, []);
});

Deno.test("answers that are none are told as such, and end the request", async () => {
  using scene = await Scene.start();
  let answer = "";
  const liar = createServer({ ...tlsOptions(scene.there.current), requestCert: true }, (socket) => {
    socket.on("error", () => {});
    socket.on("data", () => socket.write(answer));
  });
  liar.listen(0, HOSTNAME);
  await once(liar, "listening");
  const address = liar.address();
  assert.ok(typeof address === "object" && address !== null);
  const peer = { uuid: THERE, name: "virt2", address: HOSTNAME, port: 80, hostPort: address.port };
  const nonsense = {
    "SSH-2.0-OpenSSH_9.2\r\n\r\n": /does not speak HTTP/,
    "HTTP/1.1 999 x\r\nContent-Length: 0\r\n\r\n": /does not speak HTTP/,
    "HTTP/1.1 101 x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n": /the server hung up/,
    "HTTP/1.1 200 x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n": /does not speak HTTP|hung up/,
  };
  for (const [text, message] of Object.entries(nonsense)) {
    answer = text;
    for (const method of ["GET", "POST"]) {
      const asking = scene.client.askJson(
        { ...peer, prototype: false, capabilities: new Set<string>() },
        { method, path: "/" },
      );
      await assert.rejects(asking, (error) => {
        assert.ok(error instanceof VirtxError && error.kind === "unreachable", String(error));
        assert.match(error.message, message, text);
        return true;
      });
    }
  }
  liar.close();
});

Deno.test("long bodies and answers arrive whole", async () => {
  using scene = await Scene.start((request) => new Response(request.body));
  const body = "0123456789".repeat(300_000);
  assert.ok(await scene.ask("POST", "/", { body }) === body);
});

Deno.test("a host that is not secured is refused by one that is, and the other way round", async () => {
  using scene = await Scene.start();
  const plain = {
    uuid: THERE,
    name: "virt2",
    address: HOSTNAME,
    port: 8080,
    prototype: false,
    capabilities: new Set<string>(),
  };
  const request = { path: "/a" };
  await assert.rejects(scene.client.askJson(plain, request), {
    kind: "unreachable",
    message: /^Cannot ask host "virt2" \(127.0.0.1\) for \/a: it is not secured/,
  });
  await assert.rejects(scene.client.openWebSocket(plain, "x", request), /it is not secured/);
  using unsecured = new PeerClient();
  await assert.rejects(unsecured.askJson({ ...plain, hostPort: 8443 }, request), {
    kind: "unreachable",
    message: /this host is not/,
  });
});

Deno.test("a change that its client gives up is heard once, and the host learns of it", async () => {
  const aborted: string[] = [];
  using scene = await Scene.start(({ url, method, signal }) => {
    if (url.endsWith("/kept")) return new Response();
    signal.addEventListener("abort", () => aborted.push(method));
    return new Promise(() => {}); // never answered
  });
  await scene.ask("GET", "/kept"); // so that there is a connection that could be used again
  for (const method of ["GET", "POST"]) {
    const giveUp = new AbortController();
    const asking = assert.rejects(scene.ask(method, "/slow", { signal: giveUp.signal }), /enough/);
    await until("the request", () => scene.heard.includes(`${method} /slow`) || undefined, PATIENCE_MS);
    giveUp.abort(new Error("enough"));
    await asking;
    await assert.rejects(scene.ask(method, "/late", { timeoutMs: 4_000 }), { kind: "timeout" });
  }
  await until("the host to learn of it", () => aborted.length === 4 || undefined, PATIENCE_MS);
  assert.deepEqual(scene.heard, ["GET /kept", "GET /slow", "GET /late", "POST /slow", "POST /late"]);
});

Deno.test("when the host is started anew before it answers, a change fails, and a read is repeated", async () => {
  const interrupted = new Set<string>();
  using scene: Scene = await Scene.start(async ({ method, url }) => {
    if (url.endsWith("/kept") || interrupted.has(method)) return new Response("yes");
    interrupted.add(method);
    await scene.restart();
    return new Response("too late");
  });
  await scene.ask("GET", "/kept");
  await assert.rejects(scene.ask("POST", "/change"), { kind: "unreachable", message: /the server hung up/ });
  await scene.ask("GET", "/kept");
  assert.equal(await scene.ask("GET", "/read"), "yes");
  assert.deepEqual(scene.heard, ["GET /kept", "POST /change", "GET /kept", "GET /read", "GET /read"]);
});

Deno.test("certificates and authorities are replaced while requests are under way, and none is lost", async () => {
  using scene = await Scene.start(async () => {
    await delay(5);
    return new Response("yes");
  });
  let isOver = false;
  let answers = 0;
  const ask = async (method: string) => {
    for (; !isOver; answers++) assert.equal(await scene.ask(method, "/"), "yes");
  };
  const asking = Promise.all(["GET", "GET", "GET", "POST"].map(ask));
  const old = scene.authority;
  const next = await foundAuthority(CLUSTER, Date.now());
  const both = old.certificate + next.certificate;
  const steps = [[old, old.certificate], [old, both], [next, both], [next, next.certificate]] as const;
  for (const [authority, trusted] of steps) {
    // All hosts trust the new authority before one has a certificate of it.
    for (const held of [scene.here, scene.there]) {
      const renewed = await certified(authority, held.current.host);
      held.replace({ ...renewed, trusted });
    }
    const before = answers;
    await until("more answers", () => answers > before + 20 || undefined, PATIENCE_MS);
  }
  isOver = true;
  await asking;
});
