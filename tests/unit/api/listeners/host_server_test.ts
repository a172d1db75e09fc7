// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { connect, type ConnectionOptions } from "node:tls";
import { type HostHandler, HostServer } from "../../../../lib/api/listeners/host_server.ts";
import type { Credentials } from "../../../../lib/pki/credentials.ts";
import { CurrentCredentials } from "../../../../lib/pki/current_credentials.ts";
import { tlsOptions } from "../../../../lib/pki/tls_options.ts";
import { asVersion1, HOST, securedHost } from "../../pki/support/credentials.ts";
import { until } from "../../../../scripts/lab/until.ts";

const OTHER = "0e7f0c2a-0000-4000-8000-000000000002";
const THIRD = "0e7f0c2a-0000-4000-8000-000000000003";
const DAY_MS = 86_400_000;
const PATIENCE_MS = 60_000;
const CHANGE = "POST /change HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\nConnection: close\r\n\r\nhi";

/** A host and its server, which records the requests that its handler gets. */
class Scene implements Disposable {
  readonly heard: string[] = [];
  private constructor(
    readonly first: Awaited<ReturnType<typeof securedHost>>,
    readonly held: CurrentCredentials,
  ) {}
  #server: HostServer | undefined;
  port = 0;

  static async start(answer: HostHandler = () => new Response("done")): Promise<Scene> {
    const first = await securedHost();
    const scene = new Scene(first, new CurrentCredentials(first.credentials));
    const { server, port } = await HostServer.open(
      { hostname: "127.0.0.1", port: 0, credentials: scene.held },
      (request, info) => {
        scene.heard.push(`${request.method} ${new URL(request.url).pathname} of ${info.host}`);
        return answer(request, info);
      },
    );
    scene.#server = server;
    scene.port = port;
    return scene;
  }

  /** Another host of the cluster. */
  async other(host = OTHER, now = Date.now()): Promise<Credentials> {
    return (await securedHost({ authority: this.first.authority, host, now })).credentials;
  }

  /** Opens a connection as another host. */
  async connect(): Promise<Deno.TlsConn> {
    const { certificate, key, trusted } = await this.other();
    const caCerts = [trusted];
    return await Deno.connectTls({ hostname: "127.0.0.1", port: this.port, caCerts, cert: certificate, key });
  }

  /** Sends text like a client that accepts any server. The answer, or undefined if the server gives none. */
  async say(text: string, options: ConnectionOptions): Promise<string | undefined> {
    const { promise, resolve } = Promise.withResolvers<string | undefined>();
    const socket = connect({
      host: "127.0.0.1",
      port: this.port,
      ca: this.first.credentials.trusted,
      checkServerIdentity: () => undefined,
      ...options,
    });
    let answer = "";
    socket.on("data", (piece) => answer += piece);
    socket.on("error", () => {}); // closes it
    socket.on("close", () => resolve(answer === "" ? undefined : answer));
    socket.write(text);
    const timer = setTimeout(() => socket.destroy(), PATIENCE_MS);
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
    }
  }

  [Symbol.dispose](): void {
    this.#server?.[Symbol.dispose]();
  }
}

Deno.test("only hosts with a valid certificate of the cluster are heard", async () => {
  using scene = await Scene.start();
  const { authority } = scene.first;
  const removed = await scene.other(THIRD);
  scene.held.revoke(new Map([[THIRD, Date.now() + DAY_MS]]));
  const forged = (await securedHost({ host: OTHER })).credentials;
  const strangers: Readonly<Record<string, ConnectionOptions>> = {
    "without a certificate": {},
    "of another cluster": tlsOptions((await securedHost({ host: OTHER })).credentials),
    "with an expired certificate": tlsOptions(await scene.other(OTHER, Date.now() - 40 * DAY_MS)),
    "with a certificate from the future": tlsOptions(await scene.other(OTHER, Date.now() + 2 * DAY_MS)),
    "whose own certificate claims to be of version 1": {
      cert: asVersion1(forged.certificate),
      key: forged.key,
    },
    "that was removed": tlsOptions(removed),
    "that is the authority itself": { cert: authority.certificate, key: authority.key },
  };
  for (const [which, options] of Object.entries(strangers)) {
    const answer = await scene.say(CHANGE, { ...options, ca: scene.first.credentials.trusted });
    assert.equal(answer, undefined, `a host ${which}`);
  }
  assert.deepEqual(scene.heard, []);
  assert.match(await scene.say(CHANGE, tlsOptions(await scene.other())) ?? "", /^HTTP\/1.1 200 /);
  assert.deepEqual(scene.heard, [`POST /change of ${OTHER}`]);
});

Deno.test("a session that is resumed does not outlast the certificate with which it began", async () => {
  using scene = await Scene.start();
  const { certificate: cert, key, trusted, validUntil } = await scene.other();
  using client = Deno.createHttpClient({ caCerts: [trusted], cert, key }); // it resumes sessions
  const ask = async () =>
    await (await fetch(`https://127.0.0.1:${scene.port}/`, { client, headers: { connection: "close" } }))
      .text();
  assert.deepEqual([await ask(), await ask()], ["done", "done"]);
  const { now } = Date;
  Date.now = () => validUntil + 1_000;
  try {
    await assert.rejects(ask());
  } finally {
    Date.now = now;
  }
});

Deno.test("a change that somebody has recorded on the network is not heard again", async () => {
  using scene = await Scene.start();
  const server = { hostname: "127.0.0.1", port: scene.port };
  using tap = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const answer = scene.say(CHANGE, { ...tlsOptions(await scene.other()), port: tap.addr.port });
  const [client, upstream] = await Promise.all([tap.accept(), Deno.connect(server)]);
  const recorded: Uint8Array[] = [];
  const recorder = new TransformStream<Uint8Array, Uint8Array>({
    transform(bytes, passed) {
      recorded.push(bytes.slice());
      passed.enqueue(bytes);
    },
  });
  await Promise.allSettled([
    client.readable.pipeThrough(recorder).pipeTo(upstream.writable),
    upstream.readable.pipeTo(client.writable),
  ]);
  assert.match(await answer ?? "", /^HTTP\/1.1 200 /);

  const again = await Deno.connect(server);
  await again.write(Buffer.concat(recorded));
  await Promise.allSettled([again.readable.pipeTo(new WritableStream())]); // until the server hangs up
  assert.deepEqual(scene.heard, [`POST /change of ${OTHER}`]);
});

Deno.test("TLS 1.2 is refused, also after the certificate was renewed", async () => {
  using scene = await Scene.start();
  const host = tlsOptions(await scene.other());
  const old: ConnectionOptions = { ...host, minVersion: "TLSv1.2", maxVersion: "TLSv1.2" };
  assert.equal(await scene.say(CHANGE, old), undefined);
  scene.held.replace((await securedHost({ authority: scene.first.authority })).credentials);
  assert.equal(await scene.say(CHANGE, old), undefined);
  assert.equal(await scene.say(CHANGE, {}), undefined);
  assert.match(await scene.say(CHANGE, host) ?? "", /^HTTP\/1.1 200 /);
  assert.equal(scene.heard.length, 1);
});

Deno.test("a host that is removed is cut off at once, the others are not", async () => {
  const ended: string[] = [];
  using scene = await Scene.start(({ signal }, { host }) => {
    signal.addEventListener("abort", () => ended.push(host));
    return new Promise(() => {}); // never answered
  });
  const wait = async (host: string) =>
    await scene.say("GET /events HTTP/1.1\r\nHost: x\r\n\r\n", tlsOptions(await scene.other(host)));
  const removed = wait(THIRD);
  const kept = wait(OTHER);
  await until("both requests", () => scene.heard.length === 2 || undefined, PATIENCE_MS);
  scene.held.revoke(new Map([[THIRD, Date.now() + DAY_MS]]));
  assert.equal(await removed, undefined);
  await until("the end of its request", () => ended.length > 0 || undefined, PATIENCE_MS);
  assert.deepEqual(ended, [THIRD]);
  scene[Symbol.dispose]();
  await kept;
});

Deno.test("malformed requests reach no handler, and nothing is smuggled in behind a request", async () => {
  using scene = await Scene.start();
  const options = tlsOptions(await scene.other());
  const inner = "POST /smuggled HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n";
  const wrong = {
    "two lengths": `POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\nContent-Length: 60\r\n\r\n${inner}`,
    "a length and pieces":
      `POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n${inner}`,
    "a space before the colon": `POST / HTTP/1.1\r\nHost: x\r\nContent-Length : 60\r\n\r\n${inner}`,
    "a bare line feed": `POST / HTTP/1.1\nHost: x\n\n${inner}`,
    "no host": "POST / HTTP/1.1\r\n\r\n",
    "a URL as its target": "GET http://x/vms HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
    "an endless head": `GET / HTTP/1.1\r\nHost: x\r\nX: ${"x".repeat(200_000)}\r\n\r\n`,
    "a method that is forbidden": "TRACE / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
  };
  for (const [what, text] of Object.entries(wrong)) {
    const answer = await scene.say(text, options);
    assert.match(answer ?? "HTTP/1.1 4", /^HTTP\/1.1 4/, what);
    assert.doesNotMatch(answer ?? "", /HTTP\/1.1 200/, what);
  }
  assert.deepEqual(scene.heard, []);
  // A WebSocket that is refused ends the connection: what follows is never taken for a request.
  const upgrade = `GET /a HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n${inner}`;
  assert.match(await scene.say(upgrade, options) ?? "", /^HTTP\/1.1 200 /);
  assert.deepEqual(scene.heard, [`GET /a of ${OTHER}`]);
});

Deno.test("an answer waits for a client that does not read, and ends when the client goes", async () => {
  const cancelled = Promise.withResolvers<void>();
  let made = 0;
  using scene = await Scene.start(() =>
    new Response(
      new ReadableStream(
        {
          pull(controller) {
            made++;
            controller.enqueue(new Uint8Array(65_536));
          },
          cancel: () => cancelled.resolve(),
        },
        { highWaterMark: 0 },
      ),
    )
  );
  const client = await scene.connect();
  await client.write(new TextEncoder().encode("GET /endless HTTP/1.1\r\nHost: x\r\n\r\n"));
  await client.read(new Uint8Array(1));
  let before = -1;
  await until(
    "the answer to stop",
    () => {
      const isStill = made > 0 && made === before;
      before = made;
      return isStill || undefined;
    },
    PATIENCE_MS,
    300,
  );
  assert.ok(made < 1_000, `${made} pieces`);
  client.close();
  await cancelled.promise;
});

Deno.test("an answer for a client that has gone meanwhile is given up", async () => {
  const heard = Promise.withResolvers<void>();
  const cancelled = Promise.withResolvers<void>();
  using scene = await Scene.start(async (_request, { completed }) => {
    heard.resolve();
    await completed;
    return new Response(new ReadableStream({ cancel: () => cancelled.resolve() }));
  });
  const client = await scene.connect();
  await client.write(new TextEncoder().encode("GET /events HTTP/1.1\r\nHost: x\r\n\r\n"));
  await heard.promise;
  client.close();
  await cancelled.promise;
});

Deno.test("the server's address can be had once, and again when it is closed", async () => {
  const { credentials } = await securedHost();
  const held = new CurrentCredentials(credentials);
  const handler = () => new Response();
  const at = (port: number) => HostServer.open({ hostname: "127.0.0.1", port, credentials: held }, handler);
  const { server, port } = await at(0);
  await assert.rejects(at(port), { code: "EADDRINUSE" });
  await server.shutdown();
  const again = await at(port);
  again.server[Symbol.dispose]();
  server[Symbol.dispose]();
});

Deno.test("the certificate tells which host asks, whatever the request says", async () => {
  using scene = await Scene.start();
  const text = `GET / HTTP/1.1\r\nHost: ${HOST}\r\nX-VirtX-Host: ${HOST}\r\nConnection: close\r\n\r\n`;
  await scene.say(text, tlsOptions(await scene.other()));
  assert.deepEqual(scene.heard, [`GET / of ${OTHER}`]);
});
