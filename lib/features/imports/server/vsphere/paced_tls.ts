// SPDX-License-Identifier: GPL-2.0-or-later
import type { TLSSocket } from "node:tls";
import { closeQuietly, duplexOf } from "../../../../http/ws.ts";
import { connectToDevice } from "../../../../pki/device_tls.ts";

/**
 * As connectToDevice, but it stops receiving while the socket is paused. Otherwise the runtime would collect
 * a disk in memory when the network is faster than the storage.
 */
export async function connectPaced(
  ...[address, trust, signal]: Parameters<typeof connectToDevice>
): Promise<TLSSocket> {
  const connection = await Deno.connect({ ...address, signal });
  signal.addEventListener("abort", () => closeQuietly(connection), { once: true });
  let socket: TLSSocket | undefined = undefined;
  const transport = duplexOf({
    async read(buffer: Uint8Array): Promise<number | null> {
      while (socket?.isPaused()) await new Promise((resolve) => socket?.once("resume", resolve));
      return await connection.read(buffer);
    },
    write: (bytes) => connection.write(bytes),
    close: () => connection.close(),
  });
  socket = await connectToDevice(address, trust, signal, transport);
  return socket;
}
