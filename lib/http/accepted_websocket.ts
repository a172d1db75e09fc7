// SPDX-License-Identifier: GPL-2.0-or-later
import type { IncomingMessage } from "node:http";
import { inBackground } from "../std/background.ts";
import { type ByteStream, release } from "../std/bytes.ts";
import { BROKEN, WebSocketConnection, type WebSocketEnd } from "./websocket_connection.ts";
import { duplexOf, loadWs, WS_OPTIONS } from "./ws.ts";

/** The client is asked for a confirmation each time that this many bytes were sent. */
const CONFIRM_BYTES = 16 * 1024;

/** The server's end of a WebSocket. The runtime's own is one if its `binaryType` is "arraybuffer". */
export interface ServerWebSocket {
  readonly readyState: number;
  /** The number of bytes that wait for the client. */
  readonly bufferedAmount: number;
  onopen: ((event: Event) => void) | null;
  onmessage: ((event: MessageEvent) => void) | null;
  onclose: ((event: CloseEvent) => void) | null;
  onerror: ((event: Event) => void) | null;
  /** It copies the message, so the caller may free it at once. */
  send(message: string | Uint8Array<ArrayBuffer>): void;
  close(code: number, reason: string): void;
  /** Replaces {@link CONFIRM_BYTES}. The runtime needs no confirmations. */
  confirmEvery?(bytes: number): void;
}

/**
 * A WebSocket that was accepted on a connection of node:https, which the runtime cannot upgrade. A client
 * that uses node:tls reads from the network even while it is paused, so it has to confirm what it has
 * processed.
 */
export class AcceptedWebSocket implements ServerWebSocket {
  onopen: ServerWebSocket["onopen"] = null;
  onmessage: ServerWebSocket["onmessage"] = null;
  onclose: ServerWebSocket["onclose"] = null;
  onerror: ServerWebSocket["onerror"] = null;
  #readyState: number = WebSocket.CONNECTING;
  #bufferedAmount = 0;
  /** The bytes that the client was not yet asked about. */
  #unasked = 0;
  #confirmBytes = CONFIRM_BYTES;
  #connection: WebSocketConnection | undefined;

  get readyState(): number {
    return this.#readyState;
  }

  get bufferedAmount(): number {
    return this.#bufferedAmount;
  }

  confirmEvery(bytes: number): void {
    this.#confirmBytes = bytes;
  }

  /** Completes the handshake with these headers. Resolves when the WebSocket has ended. */
  async run(request: IncomingMessage, stream: ByteStream, headers: Headers): Promise<void> {
    const connection = await accept(request, stream, headers);
    if (connection === undefined) return this.#closed({ code: BROKEN, reason: "the handshake failed" });
    this.#connection = connection;
    this.#readyState = WebSocket.OPEN;
    this.onopen?.(new Event("open"));
    for (let part = await connection.read(); part !== undefined; part = await connection.read()) {
      const data = part.kind === "text" ? part.text : part.bytes.buffer;
      this.onmessage?.(new MessageEvent("message", { data }));
    }
    this.#closed(await connection.ended);
  }

  #closed({ code, reason }: WebSocketEnd): void {
    this.#readyState = WebSocket.CLOSED;
    this.onclose?.(new CloseEvent("close", { code, reason }));
  }

  send(message: string | Uint8Array<ArrayBuffer>): void {
    if (this.#connection === undefined) return;
    const copy = typeof message === "string" ? message : new Uint8Array(message);
    inBackground(this.#connection.send(copy).then(() => typeof copy === "string" || release(copy)));
    this.#bufferedAmount += message.length;
    this.#unasked += message.length;
    if (this.#unasked < this.#confirmBytes) return;
    const bytes = this.#unasked;
    this.#unasked = 0;
    inBackground(this.#connection.taken().then(() => void (this.#bufferedAmount -= bytes)));
  }

  close(code: number, reason: string): void {
    if (this.#connection === undefined || this.#readyState !== WebSocket.OPEN) return;
    this.#readyState = WebSocket.CLOSING;
    inBackground(this.#connection.close(code, reason));
  }
}

/** Undefined if the request is no valid handshake, which `ws` answers with 400. */
async function accept(
  request: IncomingMessage,
  stream: ByteStream,
  headers: Headers,
): Promise<WebSocketConnection | undefined> {
  const { WebSocketServer } = await loadWs();
  // The chosen protocol is among the headers.
  const server = new WebSocketServer({ ...WS_OPTIONS, noServer: true, handleProtocols: () => false });
  server.on("headers", (lines) => headers.forEach((value, name) => lines.push(`${name}: ${value}`)));
  return await new Promise((resolve) => {
    const socket = duplexOf(stream).on("close", () => resolve(undefined));
    server.handleUpgrade(
      request,
      socket,
      new Uint8Array(),
      (ws) => resolve(new WebSocketConnection(ws, "server")),
    );
  });
}
