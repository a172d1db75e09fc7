// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Agent, request } from "node:https";
import { connect, type ConnectionOptions } from "node:tls";
import { fileURLToPath } from "node:url";
import { Listeners, type ListenOptions } from "../../../../lib/api/listeners/listen.ts";
import { CurrentCredentials } from "../../../../lib/pki/current_credentials.ts";
import { tlsOptions } from "../../../../lib/pki/tls_options.ts";
import { settlesWithin } from "../../../../lib/std/timeout.ts";
import { RUNTIME_FLAGS } from "../../../../scripts/build/runtime_flags.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { type ApiFixture, apiFixture, HERE } from "../../../support/api_fixture.ts";
import { numberedUuid, vmInfo } from "../../../support/vm_info.ts";
import { securedHost } from "../../pki/support/credentials.ts";

const PATIENCE_MS = 60_000;

/** A host that asks another for a user, on one connection if possible. */
class Caller implements Disposable {
  readonly #agent = new Agent({ keepAlive: true });

  constructor(
    readonly port: number,
    readonly options: ConnectionOptions,
    readonly patienceMs = PATIENCE_MS,
  ) {}

  /** The status of the answer, or undefined if there is none. */
  async status(path = "/healthz", method = "GET"): Promise<number | undefined> {
    const { promise, resolve } = Promise.withResolvers<number | undefined>();
    const asking = request({
      host: "127.0.0.1",
      port: this.port,
      path,
      method,
      headers: { "x-virtx-principal": "admin local" },
      agent: this.#agent,
      ...tlsWithoutNames(this.options),
    }, (answer) => {
      answer.resume();
      answer.on("end", () => resolve(answer.statusCode));
    });
    asking.on("error", () => resolve(undefined));
    const timer = setTimeout(() => {
      asking.destroy();
      resolve(undefined);
    }, this.patienceMs);
    asking.end();
    return await promise.finally(() => clearTimeout(timer));
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }
}

function tlsWithoutNames({ cert, key, ca }: ConnectionOptions) {
  return { cert, key, ca, checkServerIdentity: () => undefined };
}

interface Scene extends ApiFixture, AsyncDisposable {
  readonly listeners: Listeners;
  readonly port: number;
  readonly caller: Caller;
}

async function serve(options: ListenOptions): Promise<Scene> {
  await using held = new AsyncDisposableStack();
  const { authority, credentials } = await securedHost();
  const other = await securedHost({ authority, host: numberedUuid(2) });
  const fixture = apiFixture();
  const address = { hostname: "127.0.0.1", port: 0, credentials: new CurrentCredentials(credentials) };
  const listeners = held.use(await Listeners.open(fixture.app, [address], options));
  const port = Number(new URL(listeners.addresses[0] ?? "").port);
  const caller = held.use(new Caller(port, tlsOptions(other.credentials)));
  const all = held.move();
  return { ...fixture, listeners, port, caller, [Symbol.asyncDispose]: () => all.disposeAsync() };
}

Deno.test("200 silent and slow connections are closed in time, and do not keep another host waiting", async () => {
  const limits = { headerMs: 3_000, passMs: 100, perClient: 1_000, total: 1_000 };
  await using scene = await serve({ limits });
  assert.equal(await scene.caller.status(), 200);
  using crowd = new DisposableStack();
  let open = 0;
  for (let count = 0; count < 200; count++) {
    const connection = crowd.use(await Deno.connect({ port: scene.port }));
    open++;
    // Some begin the handshake with a few bytes, and never end it.
    if (count % 2 === 0) await connection.write(Uint8Array.of(0x16, 0x03, 0x01, 0x02, 0x00, 0x01));
    connection.read(new Uint8Array(1)).catch(() => {}).finally(() => open--);
  }
  let answers = 0; // while they are there
  await until("their end", async () => {
    assert.equal(await scene.caller.status(), 200);
    if (open > 0) answers++;
    return open === 0 || undefined;
  }, PATIENCE_MS);
  assert.ok(answers > 0);
});

Deno.test("idle connections of hosts that hold more than they may are closed", async () => {
  await using scene = await serve({ limits: { total: 20, perClient: 10, passMs: 50 } });
  using idle = new DisposableStack();
  for (let count = 0; count < 30; count++) {
    const socket = connect({ host: "127.0.0.1", port: scene.port, ...tlsWithoutNames(scene.caller.options) });
    socket.on("error", () => {});
    idle.defer(() => socket.destroy());
  }
  await until("room", async () => {
    await scene.caller.status();
    return scene.listeners.connections <= 10 || undefined;
  }, PATIENCE_MS);
  assert.equal(await scene.caller.status(), 200);
});

Deno.test("closing waits for the answer to another host, and accepts no more", async () => {
  await using scene = await serve({});
  const gate = Promise.withResolvers<void>();
  const arrived = Promise.withResolvers<void>();
  scene.vms.pause = async () => {
    arrived.resolve();
    await gate.promise;
  };
  const uuid = numberedUuid(1);
  scene.inventory.putVm(vmInfo({ uuid, host: HERE }));
  const answer = scene.caller.status(`/vms/${uuid}/runstate/pause`, "POST");
  assert.equal(await Promise.race([answer, arrived.promise]), undefined);
  const closing = scene.listeners.close(PATIENCE_MS);
  using late = new Caller(scene.port, scene.caller.options, 2_000);
  assert.equal(await late.status(), undefined);
  gate.resolve();
  assert.equal(await answer, 204);
  assert.equal(await closing, true);
});

Deno.test("a host that has run out of descriptors hears the others again when there are some", async () => {
  const program = fileURLToPath(new URL("../../../support/host_listener_process.ts", import.meta.url));
  const args = [
    "--nofile=100:100",
    Deno.execPath(),
    "run",
    ...RUNTIME_FLAGS,
    "--no-check",
    "--quiet",
    program,
  ];
  await using process = new Deno.Command("prlimit", { args, stdout: "piped" }).spawn();
  const reader = process.stdout.getReader();
  let told = "";
  while (!told.includes("\n")) {
    const reading = reader.read();
    assert.ok(await settlesWithin(PATIENCE_MS, reading), "the host has not told its port");
    const { done, value } = await reading;
    assert.ok(!done, `the host has ended before it told its port: ${told}`);
    told += new TextDecoder().decode(value);
  }
  const { port, options } = JSON.parse(told);
  using caller = new Caller(port, options, 2_000);
  await until("an answer", async () => await caller.status() === 200 || undefined, PATIENCE_MS);
  {
    using crowd = new DisposableStack();
    for (let count = 0; count < 200; count++) crowd.use(await Deno.connect({ port }));
    await until(
      "an answer in the crowd",
      async () => await caller.status() === 200 || undefined,
      PATIENCE_MS,
    );
  }
  using newcomer = new Caller(port, options, 2_000);
  await until("an answer", async () => await newcomer.status() === 200 || undefined, PATIENCE_MS);
  await reader.cancel();
  process.kill();
});
