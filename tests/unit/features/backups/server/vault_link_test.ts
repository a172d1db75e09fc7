// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SourceLink } from "../../../../../lib/features/backups/server/vault/link.ts";
import { writeAll } from "../../../../../lib/std/bytes.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../../support/secured_daemon.ts";

/** Relays connections to a local port, and can forget the open ones without closing them, as a NAT does. */
function forgetfulRelay(port: number) {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const open = new Set<Deno.Conn>();
  const forgotten = new Set<Deno.Conn>();
  const relay = async (from: Deno.Conn, to: Deno.Conn) => {
    open.add(from);
    const buffer = new Uint8Array(1 << 16);
    for (let count = await from.read(buffer); count !== null; count = await from.read(buffer)) {
      if (!forgotten.has(from)) await writeAll(to, buffer.subarray(0, count));
    }
  };
  const relays: Promise<unknown>[] = [];
  const accepting = (async () => {
    for await (const client of listener) {
      const server = await Deno.connect({ hostname: "127.0.0.1", port });
      relays.push(Promise.allSettled([relay(client, server), relay(server, client)]));
    }
  })();
  return {
    address: `127.0.0.1:${listener.addr.port}`,
    forget: () => open.forEach((connection) => forgotten.add(connection)),
    async [Symbol.asyncDispose]() {
      listener.close();
      await accepting;
      for (const connection of open) connection.close();
      await Promise.all(relays);
    },
  };
}

Deno.test("a vault repeats a request on a new connection if its own has died silently", async () => {
  await using daemon = await SecuredDaemon.start();
  await using relay = forgetfulRelay(Number(new URL(daemon.url).port));
  const { address } = relay;
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const { stdout } = await runInProcess(`vault invite cellar --address ${address} -o json`, { env });
  // Far less than the two minutes that a question may take.
  const options = { address, authorities: daemon.authority.certificate, signal: AbortSignal.timeout(90_000) };
  const key = "a".repeat(64);
  using stranger = new SourceLink(options);
  const { id } = await stranger.pair({ secret: JSON.parse(stdout).token.slice(4, 68), key });
  using link = new SourceLink({ ...options, credential: `${id}.${key}` });
  const before = await link.catalog(undefined);
  relay.forget();
  assert.deepEqual(await link.catalog(undefined), before);
});
