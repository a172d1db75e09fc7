// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { looseFields } from "../std/fields.ts";
import { parseIfJson } from "../std/json.ts";
import { type ConsoleKind, INPUT_WINDOW, SERIAL } from "./console_protocol.ts";
import type { WebSocketConnection, WebSocketEnd } from "./websocket_connection.ts";

/** A console of this host's libvirt, or of another host over a WebSocket. */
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

/** A console over a WebSocket. Input is only acknowledged while somebody reads. */
export class RemoteConsole implements ConsoleStream {
  readonly ended: Promise<WebSocketEnd>;
  readonly #socket: WebSocketConnection;
  #sent = 0;
  #taken: number;
  #more = Promise.withResolvers<void>();

  constructor(socket: WebSocketConnection, { tellsTaken }: ConsoleKind = SERIAL) {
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
      this.#take(takenOf(part.text));
    }
  }

  async write(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    for (let rest = bytes; rest.length > 0;) {
      const room = INPUT_WINDOW - (this.#sent - this.#taken);
      if (room <= 0) {
        await this.#more.promise;
        continue;
      }
      const part = rest.subarray(0, room);
      rest = rest.subarray(part.length);
      this.#sent += part.length;
      await this.#socket.send(part);
    }
  }

  close(): void {
    inBackground(this.#socket.close(1000, ""));
  }

  #take(taken: number): void {
    this.#taken = Math.max(this.#taken, taken);
    this.#more.resolve();
    this.#more = Promise.withResolvers();
  }
}

/** Other texts may come from later versions. */
function takenOf(text: string): number {
  const taken = looseFields(parseIfJson(text)).number("taken") ?? 0;
  return Number.isSafeInteger(taken) ? taken : 0;
}
