// SPDX-License-Identifier: GPL-2.0-or-later
import { type SocketAddress } from "../std/address.ts";
import type { ByteStream } from "../std/bytes.ts";
import { VirtxError } from "../model/error.ts";
import { reasonOf } from "../posix/reason.ts";
import type { ClientIdentity } from "./transport.ts";
import { closeQuietly, WebSocketConnection } from "./websocket_connection.ts";
import { upgrade, type UpgradeRequest } from "./websocket_handshake.ts";

/** Where a server listens. */
export type ServerAddress =
  | SocketAddress & {
    readonly tls?: Pick<Deno.ConnectTlsOptions, "caCerts"> & Partial<ClientIdentity> | undefined;
  }
  | { readonly path: string };

export interface WebSocketOptions extends UpgradeRequest {
  /** The server's address, or a function that opens a connection to it. */
  readonly to: ServerAddress | (() => ByteStream);
  /** The time until the WebSocket is open or refused, in milliseconds. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** The beginning of error messages: "Cannot open the console". */
  readonly what: string;
}

/**
 * The client's end of a WebSocket. If the server refuses it, unlike the runtime's own it returns the answer.
 */
export class WebSocketClient extends WebSocketConnection {
  private constructor(connection: ByteStream, rest: Uint8Array) {
    super(connection, "client", rest);
  }

  /**
   * Opens a WebSocket. If the server refuses, returns its answer, which the caller has to read.
   * @throws VirtxError unreachable, timeout; an abort by the signal throws the signal's reason
   */
  static async open(o: WebSocketOptions): Promise<WebSocketClient | Response> {
    const { to, timeoutMs, signal, what } = o;
    signal?.throwIfAborted();
    const ended = AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])]);
    let connection: ByteStream | undefined;
    const close = () => closeQuietly(connection);
    ended.addEventListener("abort", close);
    try {
      connection = await connect(to, ended);
      if (ended.aborted) close();
      const answer = await upgrade(connection, o);
      if ("rest" in answer) return new WebSocketClient(connection, answer.rest);
      close();
      return answer.refusal;
    } catch (cause) {
      close();
      signal?.throwIfAborted();
      if (ended.aborted) {
        throw new VirtxError("timeout", `${what}: no answer within ${timeoutMs} ms`, { cause });
      }
      throw new VirtxError("unreachable", `${what}: ${reasonOf(cause)}`, { cause });
    } finally {
      ended.removeEventListener("abort", close);
    }
  }
}

async function connect(to: WebSocketOptions["to"], signal: AbortSignal): Promise<ByteStream> {
  if (typeof to === "function") return to();
  if ("path" in to) return await Deno.connect({ transport: "unix", path: to.path });
  const { hostname, port, tls } = to;
  if (tls === undefined) return await Deno.connect({ hostname, port, signal });
  return await Deno.connectTls({ hostname, port, ...tls, alpnProtocols: ["http/1.1"] });
}
