// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import { ByteBuffer, release } from "../../std/bytes.ts";
import { delay } from "../../std/delay.ts";
import { RateLimit } from "../../std/rate_limit.ts";
import { Job } from "../../std/regularly.ts";
import type { RequestsOfConnection } from "../pipeline/exchange.ts";
import type { ServerWebSocket } from "../../http/accepted_websocket.ts";
import { type ConsoleStream, isEof } from "../../http/console_stream.ts";
import {
  CONSOLE_CLOSE,
  type ConsoleKind,
  DEFECT,
  EOF_TEXT,
  GOING_AWAY,
  INPUT_WINDOW,
  TOO_MUCH,
  UNACCEPTABLE,
} from "../../http/console_protocol.ts";
import { NotRfb } from "../../http/rfb_input.ts";
import type { WebSocketEnd } from "../../http/websocket_connection.ts";

/** How often the amount of unsent data is polled. The runtime has no event for it. */
const ASK_MS = 10;
/** How long a client may leave waiting data unread. */
const STUCK_MS = 30_000;
/** How long the client may take to complete the handshake. */
const OPENING_MS = 10_000;
/** Each side acknowledges data after this share of a window. */
const ACKNOWLEDGED_SHARE = 1 / 4;
/**
 * How many messages a client may send in a second. Nobody types that fast, and pasted text comes as one
 * message.
 */
const MESSAGES_MAX = 10_000;
/**
 * The runtime collects the fragments of a message (RFC 6455 §5.4) without a limit, and does not report them.
 * So this many windows may arrive after the last message, and some more bytes each minute for pings.
 */
const UNSEEN_WINDOWS = 4;
const UNSEEN_PER_MINUTE = 16 * 1024;
const LOOK_MS = 100;
/** Smaller messages that have to wait are joined. */
const BULK_BYTES = 32 * 1024;
/** The longest reason in a close frame (RFC 6455 §5.5). */
const REASON_BYTES = 123;

/** The traffic of a console, for the log. */
export interface ConsoleTraffic extends WebSocketEnd {
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/**
 * Connects a client's WebSocket with a console until either ends. Neither direction buffers without limit:
 * the guest's output waits in the console, and a client that sends more input than the window allows is
 * disconnected.
 */
export class ConsoleRelay {
  /** Resolves when both directions have ended. */
  readonly done: Promise<ConsoleTraffic>;
  readonly #socket: ServerWebSocket;
  readonly #line: ConsoleStream;
  readonly #log: Logger;
  readonly #kind: ConsoleKind;
  readonly #done = Promise.withResolvers<ConsoleTraffic>();
  readonly #opening: ReturnType<typeof setTimeout>;
  readonly #connection: RequestsOfConnection | undefined;
  readonly #looking: Job | undefined;
  /** The number of bytes that had arrived at about the time of the last message, and that time. */
  #base: { readonly bytes: number; readonly atMs: number } | undefined;
  readonly #messages = new RateLimit(MESSAGES_MAX);
  /** Input that the console has not begun to take. */
  #input: ByteBuffer[] = [];
  /** Bytes of input that the console has not taken, including those that it is taking. */
  #waiting = 0;
  readonly #inputWindow: number;
  #hasInputEnded = false;
  #typing = false;
  #sent = 0;
  #received = 0;
  #told = 0;
  #end: WebSocketEnd | undefined;

  /** @param connection of the WebSocket. Without it, arriving fragments are not limited. */
  constructor(
    socket: ServerWebSocket,
    line: ConsoleStream,
    log: Logger,
    kind: ConsoleKind,
    connection?: RequestsOfConnection,
  ) {
    this.#kind = kind;
    this.#inputWindow = kind.inputWindow ?? INPUT_WINDOW;
    if (kind.isTcp) socket.confirmEvery?.(kind.outputWindow * ACKNOWLEDGED_SHARE);
    this.#socket = socket;
    this.#connection = connection;
    if (connection?.receivedBytes() !== undefined) {
      this.#looking = new Job(() => this.#look(), { pauseMs: () => LOOK_MS }).runIn(LOOK_MS);
    }
    this.#line = line;
    this.#log = log;
    this.done = this.#done.promise;
    socket.onopen = () => clearTimeout(this.#opening);
    socket.onmessage = ({ data }) => this.#take(data);
    socket.onclose = ({ code, reason }) => this.#finish({ code, reason });
    socket.onerror = () => {}; // onclose follows
    this.#opening = setTimeout(
      () => this.#finish({ code: GOING_AWAY, reason: "it was never opened" }),
      OPENING_MS,
    );
    this.#carry(this.#print());
  }

  /** A defect in one direction ends both, so that the client notices. */
  #carry(bytes: Promise<void>): void {
    bytes.catch((error) => {
      if (error instanceof NotRfb) return this.end({ code: UNACCEPTABLE, reason: error.message });
      this.#log.defect("a console failed with an internal error", error);
      this.end({ code: DEFECT, reason: "internal error; see the virtxd log" });
    });
  }

  /** Closes the WebSocket with that code and reason. */
  end(end: WebSocketEnd): void {
    if (this.#end !== undefined) return;
    this.#end = end;
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.close(end.code, shortened(end.reason));
    this.#finish(end);
  }

  /** Disconnects a client that sends fragments without end. */
  #look(): void {
    const bytes = this.#connection?.receivedBytes() ?? 0;
    const now = performance.now();
    this.#base ??= { bytes, atMs: now };
    const minutes = (now - this.#base.atMs) / 60_000;
    if (bytes - this.#base.bytes <= UNSEEN_WINDOWS * this.#inputWindow + minutes * UNSEEN_PER_MINUTE) return;
    this.end({ code: TOO_MUCH, reason: "a message without end" });
    this.#connection?.hangUp();
  }

  #finish(end: WebSocketEnd): void {
    clearTimeout(this.#opening);
    this.#looking?.[Symbol.dispose]();
    this.#end ??= end;
    this.#input = [];
    this.#line.close();
    this.#done.resolve({ ...this.#end, sentBytes: this.#sent, receivedBytes: this.#received });
  }

  async #print(): Promise<void> {
    for (;;) {
      if (!await this.#hasRoom()) break;
      const bytes = await this.#line.read();
      if (bytes === undefined || this.#end !== undefined) break;
      this.#socket.send(this.#kind.isTcp && bytes.length === 0 ? EOF_TEXT : bytes);
      this.#sent += bytes.length;
      if (this.#kind.isTcp) release(bytes);
    }
    const end = await this.#line.ended;
    this.end(end);
  }

  /** Waits until the client has read most of what was sent. Returns false if it does not. */
  async #hasRoom(): Promise<boolean> {
    let least = Infinity;
    for (let askedAt = performance.now(); this.#end === undefined;) {
      const { readyState, bufferedAmount } = this.#socket;
      if (readyState === WebSocket.OPEN && bufferedAmount < this.#kind.outputWindow) return true;
      if (bufferedAmount < least) {
        least = bufferedAmount;
        askedAt = performance.now();
      } else if (performance.now() - askedAt > STUCK_MS) {
        this.end({ code: CONSOLE_CLOSE.unread, reason: `Nothing was read for ${STUCK_MS / 1000} s` });
      }
      await delay(ASK_MS);
    }
    return false;
  }

  #take(data: unknown): void {
    if (this.#end !== undefined) return;
    if (this.#hasInputEnded) return this.end({ code: UNACCEPTABLE, reason: "input after its end" });
    if (this.#kind.isTcp && isEof(data)) {
      this.#hasInputEnded = true;
      if (!this.#typing) this.#carry(this.#type());
      return;
    }
    if (!(data instanceof ArrayBuffer)) {
      return this.end({ code: UNACCEPTABLE, reason: "input has to be binary" });
    }
    this.#base = undefined;
    if (this.#kind.isTcp && data.byteLength > 0) this.#connection?.streamed?.(data.byteLength);
    else if (this.#messages.exceeded()) {
      return this.end({ code: TOO_MUCH, reason: `more than ${MESSAGES_MAX} messages in a second` });
    }
    if (data.byteLength === 0) return;
    this.#waiting += data.byteLength;
    if (this.#waiting > this.#inputWindow) {
      const why = `more than ${this.#inputWindow} bytes of input that were not taken yet`;
      return this.end({ code: TOO_MUCH, reason: why });
    }
    if (this.#input.length === 0 || data.byteLength >= BULK_BYTES) this.#input.push(new ByteBuffer());
    this.#input.at(-1)?.appendOwned(new Uint8Array(data));
    if (!this.#typing) this.#carry(this.#type());
  }

  async #type(): Promise<void> {
    this.#typing = true;
    for (let next = this.#input.shift(); next; next = this.#input.shift()) {
      const { bytes } = next;
      await this.#line.write(bytes);
      this.#waiting -= bytes.length;
      this.#received += bytes.length;
      if (this.#kind.isTcp) release(bytes);
      if (this.#kind.tellsTaken) this.#tell();
    }
    this.#typing = false;
    if (!this.#hasInputEnded || this.#end !== undefined) return;
    await this.#line.write(new Uint8Array());
    if (this.#end === undefined) this.#socket.send(JSON.stringify({ taken: this.#received + 1 }));
  }

  #tell(): void {
    if (this.#received - this.#told < this.#inputWindow * ACKNOWLEDGED_SHARE || this.#end !== undefined) {
      return;
    }
    this.#told = this.#received;
    this.#socket.send(JSON.stringify({ taken: this.#received }));
  }
}

/** Shortened to what a close frame can hold, without cutting a character. */
function shortened(reason: string): string {
  const { read } = new TextEncoder().encodeInto(reason, new Uint8Array(REASON_BYTES));
  return reason.slice(0, read);
}
