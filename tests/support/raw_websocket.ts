// SPDX-License-Identifier: GPL-2.0-or-later
import type { ServerAddress } from "../../lib/http/websocket_client.ts";

/** The types of frames (RFC 6455 §5.2). */
export const Opcode = { continuation: 0, text: 1, binary: 2, ping: 9 } as const;

/** A WebSocket frame of a client (RFC 6455 §5.2). The mask is zero, so that the payload is sent unchanged. */
export function rawFrame(opcode: number, payload: Uint8Array, final = true): Uint8Array<ArrayBuffer> {
  const { length } = payload;
  const head = length < 126 ? [0x80 | length] : [0x80 | 127, 0, 0, 0, 0, ...bigEndian(length)];
  return Uint8Array.from([(final ? 0x80 : 0) | opcode, ...head, 0, 0, 0, 0, ...payload]);
}

function bigEndian(number: number): number[] {
  return [24, 16, 8, 0].map((shift) => (number >>> shift) & 0xff);
}

/** Opens a connection and upgrades it to a WebSocket, for a client that breaks the rules. */
export async function openRawWebSocket(to: ServerAddress, path: string): Promise<Deno.Conn> {
  const connection = "path" in to
    ? await Deno.connect({ transport: "unix", path: to.path })
    : await Deno.connect(to);
  const head = [
    `GET ${path} HTTP/1.1`,
    "host: localhost",
    "connection: Upgrade",
    "upgrade: websocket",
    "sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==",
    "sec-websocket-version: 13",
  ];
  await connection.write(new TextEncoder().encode(`${head.join("\r\n")}\r\n\r\n`));
  const answer = new Uint8Array(4096);
  const count = await connection.read(answer) ?? 0;
  const text = new TextDecoder().decode(answer.subarray(0, count));
  if (!text.startsWith("HTTP/1.1 101 ")) throw new Error(`no WebSocket: ${text}`);
  return connection;
}

/**
 * Sends the same bytes repeatedly, at most this number of times, until the other end closes the connection.
 * Returns the number of bytes that were accepted.
 */
export async function flood(connection: Deno.Conn, bytes: Uint8Array, times: number): Promise<number> {
  let sent = 0;
  try {
    for (let round = 0; round < times; round++) {
      for (let rest = bytes; rest.length > 0;) {
        const count = await connection.write(rest);
        rest = rest.subarray(count);
        sent += count;
      }
    }
  } catch {
    // it hung up
  }
  return sent;
}
