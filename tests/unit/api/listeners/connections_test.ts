// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectFrom } from "node:net";
import { ConnectionKeeper, limitsFor } from "../../../../lib/api/listeners/connections.ts";
import { Listeners, type ListenOptions, type PlainAddress } from "../../../../lib/api/listeners/listen.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { BODY_MAX_BYTES } from "../../../../lib/model/limits.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { Sockets } from "../../../../lib/posix/sockets.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { quietMs } from "../../../../lib/std/regularly.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { type ApiFixture, apiFixture, HERE } from "../../../support/api_fixture.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";

const PATIENCE_MS = 60_000;
const HEALTH = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n";
/** Short, so that tests are, and far apart, so that it shows which one it was. */
const SHORT = { headerMs: 300, idleMs: 1_000, stallMs: 500, passMs: 50 };

type Place = Deno.ConnectOptions | Deno.UnixConnectOptions;

interface Scene extends ApiFixture, AsyncDisposable {
  readonly to: Place;
  readonly listeners: Listeners;
}

/** An API on a listener of its own. */
async function serve(
  kind: "TCP" | "a unix socket",
  options: ListenOptions,
  fixture = apiFixture(),
): Promise<Scene> {
  await using held = new AsyncDisposableStack();
  const directory = held.use(await TempDir.create());
  const path = directory.at("s");
  const address: PlainAddress = kind === "TCP" ? { hostname: "127.0.0.1", port: 0 } : { path };
  const listeners = held.use(await Listeners.open(fixture.app, [address], options));
  const to: Place = kind === "TCP"
    ? { port: Number(new URL(listeners.addresses[0] ?? "").port) }
    : { transport: "unix", path };
  const all = held.move();
  return { ...fixture, listeners, to, [Symbol.asyncDispose]: () => all.disposeAsync() };
}

async function connect(to: Place): Promise<Deno.Conn> {
  return "path" in to ? await Deno.connect(to) : await Deno.connect(to);
}

async function send(connection: Deno.Conn, text: string): Promise<void> {
  const bytes = new TextEncoder().encode(text);
  for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
}

/** What arrives next. Empty if the server has hung up. */
async function receive(connection: Deno.Conn): Promise<string> {
  const chunk = new Uint8Array(4096);
  return new TextDecoder().decode(chunk.subarray(0, await connection.read(chunk) ?? 0));
}

/** Reads until the server closes the connection, and returns everything. Fails if it stays open. */
async function untilClosed(connection: Deno.Conn): Promise<string> {
  const timer = setTimeout(() => connection[Symbol.dispose](), PATIENCE_MS);
  const chunk = new Uint8Array(65_536);
  let text = "";
  try {
    for (;;) {
      const count = await connection.read(chunk).catch((error) => {
        if (error instanceof Deno.errors.ConnectionReset) return null;
        throw error;
      });
      if (count === null) return text;
      text += new TextDecoder().decode(chunk.subarray(0, count));
    }
  } finally {
    clearTimeout(timer);
  }
}

/** One answer on a connection that is kept. */
async function ask(connection: Deno.Conn): Promise<void> {
  await send(connection, HEALTH);
  assert.match(await receive(connection), /^HTTP\/1\.1 200 /);
}

function lastsFor(ms: number, work: Promise<unknown>): Promise<boolean> {
  return Promise.race([
    work.then(() => false),
    new Promise<boolean>((resolve) => setTimeout(resolve, ms, true)),
  ]);
}

for (const kind of ["TCP", "a unix socket"] as const) {
  Deno.test(`over ${kind} a connection on which no request comes is closed`, async () => {
    await using scene = await serve(kind, { limits: SHORT });
    using silent = await connect(scene.to);
    using half = await connect(scene.to);
    await send(half, "GET /healthz HTT");
    assert.equal(await untilClosed(silent), "");
    assert.equal(await untilClosed(half), "");
  });

  Deno.test(`over ${kind} a connection that is kept and idle is closed, though not at once`, async () => {
    await using scene = await serve(kind, { limits: SHORT });
    using kept = await connect(scene.to);
    const startMs = performance.now();
    await ask(kept);
    await untilClosed(kept);
    assert.ok(performance.now() - startMs > 600, `${performance.now() - startMs} ms`);
  });

  Deno.test(`over ${kind} a connection in use is not closed, by a stream without news or a slow answer`, async () => {
    const gate = Promise.withResolvers<void>();
    const fixture = apiFixture();
    fixture.inventory.putVm(vmInfo({ uuid: numberedUuid(1), host: HERE }));
    fixture.vms.pause = async () => await gate.promise;
    await using scene = await serve(kind, { limits: { ...SHORT, idleMs: 2_000 } }, fixture);
    using stream = await connect(scene.to);
    await send(stream, "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n");
    assert.ok((await stream.read(new Uint8Array(4096)) ?? 0) > 0);
    const ended = untilClosed(stream);
    using waiting = await connect(scene.to);
    await send(
      waiting,
      `POST /vms/${numberedUuid(1)}/runstate/pause HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`,
    );
    const answered = untilClosed(waiting);
    assert.equal(await lastsFor(1_500, Promise.race([ended, answered])), true);
    gate.resolve();
    assert.match(await answered, /^HTTP\/1\.1 204 /);
    await scene.listeners.close(0);
    await ended;
  });

  Deno.test(`over ${kind} too many connections give way to one that asks`, async () => {
    const health = new Health();
    const limits = { ...SHORT, headerMs: 60_000, idleMs: 60_000, total: 10, perClient: 8 };
    await using scene = await serve(kind, { limits, health });
    using held = new DisposableStack();
    const ends: Promise<string>[] = [];
    let closed = 0;
    async function openIdle(count: number) {
      while (count-- > 0) {
        const end = untilClosed(held.use(await connect(scene.to)));
        end.then(() => closed++, () => {}); // awaited below
        ends.push(end);
      }
    }
    await openIdle(30);
    // Connections that one pass finds have the same age, so the newer ones must wait for another pass.
    await until("all 30 to be seen", () => closed === 30 - limits.perClient || undefined, PATIENCE_MS);
    await openIdle(10);
    using good = await connect(scene.to);
    for (let request = 0; request < 20; request++) {
      await ask(good);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    await until("the rest to be closed", () => scene.listeners.connections <= 8 || undefined, PATIENCE_MS);
    await ask(good);
    const [told, ...more] = health.conditions;
    assert.deepEqual([told?.blocking, more], [false, []]);
    assert.match(
      told?.reason ?? "",
      /^too many connections \(there may be 10, and 8 of one address\): \d+ were closed$/,
    );
    await Promise.all(ends.slice(0, 30)); // the oldest have gone
    await scene.listeners.close(0);
    await Promise.all(ends);
  });
}

Deno.test("a client that takes nothing of its answer is cut off, one that is slow is not", async () => {
  const fixture = apiFixture();
  const { inventory } = fixture;
  const name = "x".repeat(50_000); // so that the list is more than the network holds
  for (let at = 0; at < 300; at++) inventory.putVm(vmInfo({ uuid: numberedUuid(at), host: HERE, name }));
  await using scene = await serve("TCP", { limits: { ...SHORT, idleMs: 2_000, stallMs: 2_000 } }, fixture);
  using asleep = await connect(scene.to);
  using slow = await connect(scene.to);
  const list = "GET /vms HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
  await send(asleep, list);
  await send(slow, list);
  let taken = 0;
  const chunk = new Uint8Array(1 << 20);
  for (;;) {
    const count = await slow.read(chunk);
    if (count === null) break;
    taken += count;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  const whole = await (await fixture.call("GET", "/vms")).arrayBuffer();
  assert.ok(taken > whole.byteLength && whole.byteLength > 12 << 20, `${taken}`);
  await until(
    "the sleeping one to be cut off",
    () => scene.listeners.connections === 0 || undefined,
    PATIENCE_MS,
  );
});

Deno.test("a client stays connected when another one that had the same port disconnects", async () => {
  await using scene = await serve("TCP", { limits: SHORT });
  const { port = 0 } = scene.to as Deno.ConnectOptions;
  const first = await connect(scene.to);
  await ask(first);
  const localPort = (first.localAddr as Deno.NetAddr).port;
  const stream = connectFrom({ host: "127.0.0.1", port, localAddress: "127.0.0.2", localPort });
  try {
    const closed = once(stream, "close");
    const begun = once(stream, "data");
    stream.write("GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await begun;
    assert.equal(stream.localPort, localPort);
    stream.resume();
    first.close();
    assert.equal(await lastsFor(3 * SHORT.headerMs, closed), true);
  } finally {
    stream.destroy();
  }
});

Deno.test("a request that arrives while the process stands still is answered", async () => {
  await using scene = await serve("TCP", { limits: SHORT });
  using client = await connect(scene.to);
  for (const ms of [SHORT.headerMs, SHORT.idleMs]) {
    await until(
      "the connection to be seen",
      () => scene.listeners.connections === 1 || undefined,
      PATIENCE_MS,
    );
    const asked = ask(client);
    const endMs = performance.now() + ms + 100;
    while (performance.now() < endMs);
    await asked;
  }
});

Deno.test("a client whose body is refused can go on using its connection", async () => {
  await using scene = await serve("TCP", { limits: { ...SHORT, idleMs: 60_000 } });
  const post = (headers: string, body: string) =>
    `POST /vms HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n${headers}\r\n\r\n${body}`;
  using malformed = await connect(scene.to);
  await send(malformed, post("Content-Length: 1", "{"));
  using large = await connect(scene.to);
  const piece = 0x10000;
  const pieces = `${piece.toString(16)}\r\n${"x".repeat(piece)}\r\n`.repeat(1 + BODY_MAX_BYTES / piece);
  await send(large, post("Transfer-Encoding: chunked", `${pieces}0\r\n\r\n`));
  assert.match(await receive(malformed), /^HTTP\/1\.1 400 /);
  assert.match(await receive(large), /^HTTP\/1\.1 413 /);
  await ask(large);
  await delay(2_500); // neither may be closed, as one with the rest of a body would be by then
  await ask(malformed);
  await ask(large);
});

Deno.test("a unix connection stays open if a pass comes between reading its request and handling it", async () => {
  await using directory = await TempDir.create();
  const path = directory.at("s");
  using listener = Deno.listen({ transport: "unix", path });
  using sockets = Sockets.open();
  const limits = { ...limitsFor(1_024), headerMs: 10, idleMs: 10, passMs: 60_000 };
  using keeper = new ConnectionKeeper({ sockets, limits, health: new Health(), log: silentLogger });
  keeper.watchPath(path);
  async function outlastTimeouts(): Promise<void> {
    for (let passes = 0; passes < 3; passes++) {
      keeper.pass();
      await delay(20);
    }
  }
  for (const isNew of [true, false]) {
    using client = await connect({ transport: "unix", path });
    using server = await listener.accept();
    if (!isNew) {
      keeper.askedOnUnix();
      keeper.pass();
    }
    await send(client, HEALTH);
    await receive(server);
    keeper.pass();
    const answer = Promise.withResolvers<void>();
    keeper.askedOnUnix().busyUntil(answer.promise);
    await outlastTimeouts();
    await send(server, "late");
    assert.equal(await receive(client), "late");
    answer.resolve();
    await outlastTimeouts();
    assert.equal(await untilClosed(client), "");
  }
});

Deno.test("a request on a unix socket has lost its client when all that may have sent it are gone", async () => {
  await using directory = await TempDir.create();
  const to = { transport: "unix", path: directory.at("s") } as const;
  using listener = Deno.listen(to);
  using sockets = Sockets.open();
  const limits = { ...limitsFor(1_024), passMs: 60_000 };
  using keeper = new ConnectionKeeper({ sockets, limits, health: new Health(), log: silentLogger });
  keeper.watchPath(to.path);
  await using held = new AsyncDisposableStack();
  async function request(): Promise<{ client: Deno.Conn; hasGone: () => boolean | undefined }> {
    const client = held.use(await connect(to));
    await send(client, HEALTH);
    await receive(held.use(await listener.accept()));
    const asked = keeper.askedOnUnix();
    asked.busyUntil(new Promise(() => {}));
    return { client, hasGone: () => asked.hasClientGone?.() };
  }
  const first = await request();
  const second = await request();
  assert.equal(first.hasGone(), false);
  keeper.pass();
  keeper.pass();
  const later = await request();
  keeper.pass();
  first.client.close();
  await second.client.closeWrite();
  assert.equal(second.hasGone(), false);
  second.client.close();
  assert.deepEqual([first.hasGone(), second.hasGone(), later.hasGone()], [true, true, false]);
});

Deno.test("most passes are left out while nothing happens, but not after a request or a new descriptor", async () => {
  using sockets = Sockets.open();
  let next = 40;
  sockets.nextDescriptor = () => next;
  const limits = { ...limitsFor(1_024), passMs: 5 };
  using keeper = new ConnectionKeeper({ sockets, limits, health: new Health(), log: silentLogger });
  /** The passes in ten periods. Timers of the same length take turns, however busy the machine is. */
  async function passesWith(event: () => void): Promise<number> {
    const before = keeper.passes;
    for (let period = 0; period < 10; period++) {
      event();
      await delay(limits.passMs);
    }
    return keeper.passes - before;
  }
  const calm = await passesWith(() => {});
  assert.ok(calm >= 1 && calm <= 4, `${calm} passes`);
  assert.ok(await passesWith(() => next++) >= 7);
  assert.ok(await passesWith(() => keeper.askedOnUnix()) >= 7);
});

Deno.test("the limits leave descriptors for everything else, however few there are", () => {
  for (const descriptors of [120, 1_024, 65_536, 1_048_576]) {
    const { total, perClient } = limitsFor(descriptors);
    assert.ok(total <= descriptors / 4 && total >= 8 && perClient < total && perClient >= 4);
  }
  assert.ok(limitsFor(1_048_576).total <= 4_096);
});

Deno.test("a request wakes a resting host, and a probe of its health does not", async () => {
  await using scene = await serve("TCP", {});
  const wakes = async (request: string): Promise<boolean> => {
    using connection = await connect(scene.to);
    const before = performance.now();
    await send(connection, request);
    await connection.read(new Uint8Array(1));
    return quietMs() <= performance.now() - before;
  };
  assert.equal(await wakes(HEALTH), false);
  assert.equal(await wakes(HEALTH.replace("/healthz", "/vms")), true);
});
