// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { looseFields } from "../std/fields.ts";
import { parseIfJson } from "../std/json.ts";
import { type ConsoleKind, EOF_TEXT, INPUT_WINDOW, SERIAL } from "./console_protocol.ts";
import type { WebSocketConnection, WebSocketEnd } from "./websocket_connection.ts";

/**
 * A console of this host's libvirt, or of another host over a WebSocket. In a tunnel, an empty piece ends its
 * direction, and writing one resolves when all input has reached the guest's socket. A tunnel keeps no piece
 * that it has returned or written, so the caller may free it.
 */
export interface ConsoleStream {
  /** The next output of the guest, or undefined after the end. */
  read(): Promise<Uint8Array<ArrayBuffer> | undefined>;
  /** Sends input. Resolves when more can be sent. After the end input is discarded. */
  write(bytes: Uint8Array<ArrayBuffer>): Promise<void>;
  /** Releases the console. */
  close(): void;
  /** Resolves with the close code and the reason for the user. */
  readonly ended: Promise<WebSocketEnd>;
}

/** Well below the largest message that a host accepts. */
const MESSAGE_BYTES = 512 * 1024;

/** A console over a WebSocket. Input is only acknowledged while somebody reads. */
export class RemoteConsole implements ConsoleStream {
  readonly ended: Promise<WebSocketEnd>;
  readonly #socket: WebSocketConnection;
  readonly #inputWindow: number;
  readonly #isTcp: boolean;
  #sent = 0;
  #taken: number;
  #more = Promise.withResolvers<void>();

  constructor(
    socket: WebSocketConnection,
    { tellsTaken, inputWindow = INPUT_WINDOW, isTcp = false }: ConsoleKind = SERIAL,
  ) {
    this.#inputWindow = inputWindow;
    this.#isTcp = isTcp;
    this.#taken = tellsTaken ? 0 : Infinity;
    this.#socket = socket;
    this.ended = socket.ended;
    inBackground(this.ended.then(() => this.#take(Infinity)));
  }

  async read(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    for (;;) {
      const part = await this.#socket.read();
      if (part === undefined) return undefined;
      if (part.kind === "binary") return part.bytes;
      if (this.#isTcp && isEof(part.text)) return new Uint8Array();
      this.#take(takenOf(part.text));
    }
  }

  async write(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    if (this.#isTcp && bytes.length === 0) return await this.#endInput();
    for (let rest = bytes; rest.length > 0;) {
      const room = this.#inputWindow - (this.#sent - this.#taken);
      if (room <= 0) {
        await this.#more.promise;
        continue;
      }
      const part = rest.subarray(0, Math.min(room, MESSAGE_BYTES));
      rest = rest.subarray(part.length);
      this.#sent += part.length;
      await this.#socket.send(part);
    }
  }

  close(): void {
    inBackground(this.#socket.close(1000, ""));
  }

  async #endInput(): Promise<void> {
    this.#sent++;
    await this.#socket.send(EOF_TEXT);
    while (this.#taken < this.#sent) await this.#more.promise;
  }

  #take(taken: number): void {
    this.#taken = Math.max(this.#taken, taken);
    this.#more.resolve();
    this.#more = Promise.withResolvers();
  }
}

/** Whether a message is {@link EOF_TEXT}, however it is spaced. */
export function isEof(message: unknown): boolean {
  return typeof message === "string" && message.length < 100 && Object(parseIfJson(message)).eof === true;
}

/** Other texts may come from later versions. */
function takenOf(text: string): number {
  const taken = looseFields(parseIfJson(text)).number("taken") ?? 0;
  return Number.isSafeInteger(taken) ? taken : 0;
}
