// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import type { EventEmitter } from "node:events";
import type { IncomingMessage } from "node:http";
import { Duplex } from "node:stream";
import { type ByteStream, writeAll } from "../std/bytes.ts";
import { BatchReader } from "./batch_reader.ts";

/** What we use of the package `ws`. @types/ws would replace the runtime's own types of Node's API. */
export interface Ws extends EventEmitter {
  send(data: Uint8Array | string, done: () => void): void;
  ping(data: string): void;
  pong(data: Uint8Array, mask: undefined, done: () => void): void;
  pause(): void;
  resume(): void;
  close(code: number, reason: string): void;
  terminate(): void;
}

interface WsModule {
  readonly WebSocket: new (url: string, protocol: string, options: object) => Ws;
  readonly WebSocketServer: new (options: object) => EventEmitter & {
    handleUpgrade(request: IncomingMessage, socket: Duplex, head: Uint8Array, open: (ws: Ws) => void): void;
  };
}

/** For both ends. WebSocketConnection answers pings itself. */
export const WS_OPTIONS = {
  autoPong: false,
  perMessageDeflate: false,
  maxPayload: 1024 * 1024,
  maxFragments: 1_000,
  closeTimeout: 2_000,
};

/** Up to this size, a copy costs less than another write. */
const JOINED_MAX_BYTES = 64 * 1024;

/** Loads `ws` on first use, so that a host at rest does not pay for it. */
export async function loadWs(): Promise<WsModule> {
  // Otherwise it searches the file system for optional native addons.
  for (const name of ["WS_NO_BUFFER_UTIL", "WS_NO_UTF_8_VALIDATE"]) Deno.env.set(name, "1");
  // @ts-ignore: the package has no types
  return await import("ws");
}

/**
 * A connection for `ws` with backpressure. Its own would use node:tls, which on Deno keeps receiving while it
 * is paused.
 */
export function duplexOf(connection: ByteStream): Duplex {
  const reader = new BatchReader(connection);
  let hasData = false;
  return new Duplex({
    read() {
      // A reset must not discard what is still to be read, such as the other end's close frame.
      reader.read().then((bytes) => {
        hasData = true;
        this.push(bytes);
      }, (error) => hasData ? this.push(null) : this.destroy(error));
    },
    writev(parts, done) {
      // The reader reports a failure.
      writeParts(connection, parts.map(({ chunk }) => chunk)).then(() => done(), () => done());
    },
    final(done) {
      done();
      this.destroy();
    },
    destroy(error, done) {
      closeQuietly(connection);
      done(error);
    },
  }).on("error", () => {}); // nobody else listens once a handshake is abandoned
}

async function writeParts(connection: ByteStream, parts: readonly Uint8Array[]): Promise<void> {
  const isSmall = parts.every(({ length }) => length <= JOINED_MAX_BYTES);
  for (const part of isSmall ? [Buffer.concat(parts)] : parts) await writeAll(connection, part);
}

/** Closes a connection that may be closed already. */
export function closeQuietly(connection: ByteStream | undefined): void {
  try {
    connection?.close();
  } catch {
    // already closed
  }
}
