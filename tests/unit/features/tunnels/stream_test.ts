// SPDX-License-Identifier: GPL-2.0-or-later
/** A tunnel's whole way from a local socket to a guest's, all on loopback. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Listeners } from "../../../../lib/api/listeners/listen.ts";
import { dialPath } from "../../../../lib/client/console.ts";
import { copy, splice } from "../../../../lib/features/tunnels/client/splice.ts";
import { TUNNEL } from "../../../../lib/features/tunnels/model/protocol.ts";
import { addTunnelOperations } from "../../../../lib/features/tunnels/routes/tunnels.ts";
import { GuestSocket } from "../../../../lib/features/tunnels/server/guest_socket.ts";
import type { Tunnels } from "../../../../lib/features/tunnels/server/tunnels.ts";
import { ByteBuffer, writeAll } from "../../../../lib/std/bytes.ts";
import { apiFixture } from "../../../support/api_fixture.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

async function socketPair(): Promise<readonly [Deno.TcpConn, Deno.TcpConn]> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return await Promise.all([
    listener.accept(),
    Deno.connect({ hostname: "127.0.0.1", port: listener.addr.port }),
  ]);
}

/** Sends several windows of data, and ends that direction. */
async function assertArrives(from: Deno.TcpConn, to: Deno.TcpConn): Promise<void> {
  const data = randomBytes(5 * TUNNEL.outputWindow + 1);
  const arrived = new ByteBuffer();
  await Promise.all([
    writeAll(from, data).then(() => from.closeWrite()),
    copy(to, (bytes) => Promise.resolve(arrived.append(bytes))),
  ]);
  assert.ok(data.equals(arrived.bytes));
}

for (const first of ["client", "guest"]) {
  Deno.test(`all data arrives both ways if the ${first} ends its direction first`, async () => {
    const [guest, hostEnd] = await socketPair();
    const [client, localEnd] = await socketPair();
    const tunnels = {
      open: () => Promise.resolve(new GuestSocket(hostEnd, () => undefined)),
    } as unknown as Tunnels;
    const { app, call } = apiFixture({
      features: [(api) => addTunnelOperations(api, () => Promise.resolve(tunnels))],
    });
    const uuid: string = await (await call("POST", "/vms", { vmdef: SMALL_VMDEF, host: "" })).json();
    await using listeners = await Listeners.open(app, [{ hostname: "127.0.0.1", port: 0 }]);
    const options = {
      endpoints: listeners.addresses,
      uuid,
      headers: {},
      signal: new AbortController().signal,
    };
    const spliced = splice(localEnd, await dialPath(options, TUNNEL, `/vms/${uuid}/tunnel`));
    const [early, late] = first === "client" ? [client, guest] : [guest, client];
    await assertArrives(early, late);
    await assertArrives(late, early);
    await spliced;
    for (const socket of [guest, client, localEnd]) socket.close();
  });
}
