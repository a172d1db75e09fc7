// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../model/error.ts";
import { Mutex } from "../std/mutex.ts";
import { RateLimit } from "../std/rate_limit.ts";
import { Job } from "../std/regularly.ts";
import type { Ws } from "./ws.ts";

/** A received message. */
export type WebSocketPart =
  | { readonly kind: "binary"; readonly bytes: Uint8Array<ArrayBuffer> }
  | { readonly kind: "text"; readonly text: string };

/** How a WebSocket ended: the code and reason (RFC 6455 §7.4), or 1006 if the connection broke. */
export interface WebSocketEnd {
  readonly code: number;
  readonly reason: string;
}

/** The code for a broken connection (RFC 6455 §7.1.5). */
export const BROKEN = 1006;

/** The other end is considered gone after this time without a sign of life. */
const SILENCE_MS = 45_000;
/** How often a server pings its client. */
const PING_MS = 15_000;
/** How many frames without content (pings, texts, empty ones) are accepted in a second. */
const EMPTY_MAX = 1_000;
/** Fast transfers need more acknowledgements than that, so this much data pays for one. */
const BYTES_PER_EMPTY = 64 * 1024;

type Received =
  | { readonly kind: "binary" | "text" | "ping" | "pong"; readonly data: Uint8Array }
  | { readonly kind: "end"; readonly end: WebSocketEnd };

/**
 * An open WebSocket of a client or a server. Unlike the runtime's own it has flow control: unread data stays
 * in the network, sending waits for the network, and a ping is answered only after what came before is read.
 */
export class WebSocketConnection implements AsyncDisposable {
  readonly #ending = Promise.withResolvers<WebSocketEnd>();
  /** Resolves when the WebSocket has ended, for whatever reason. */
  readonly ended: Promise<WebSocketEnd> = this.#ending.promise;
  readonly #ws: Ws;
  readonly #other: string;
  readonly #received: Received[] = [];
  #arrived = () => {};
  readonly #reading = new Mutex();
  readonly #emptyFrames = new RateLimit(EMPTY_MAX);
  /** The next ping to be answered. If several arrive meanwhile, only the last is (RFC 6455 §5.5.3). */
  #ping: Uint8Array | undefined;
  #paidEmptyFrames = 0;
  #hasEnded = false;
  /** Our close frame, once it is sent. */
  #goodbye: WebSocketEnd | undefined;

  readonly #pinging: Disposable | undefined;
  /** Called when a ping is answered, by the number of the ping, in order. */
  readonly #unanswered = new Map<number, () => void>();
  #pings = 0;

  /** @param role of this end */
  constructor(ws: Ws, role: "client" | "server") {
    this.#ws = ws;
    this.#other = role === "client" ? "server" : "client";
    const receive = (received: Received) => {
      this.#received.push(received);
      ws.pause();
      this.#arrived();
    };
    ws.on("message", (data, isBinary) => receive({ kind: isBinary ? "binary" : "text", data }));
    ws.on("ping", (data) => receive({ kind: "ping", data }));
    ws.on("pong", (data) => receive({ kind: "pong", data }));
    ws.on("error", (error) => receive({ kind: "end", end: { code: BROKEN, reason: errorMessage(error) } }));
    ws.on("close", (code, reason) => {
      const unanswered = this.#goodbye ?? { code, reason: `the ${this.#other} hung up` };
      receive({ kind: "end", end: code === BROKEN ? unanswered : { code, reason: String(reason) } });
    });
    if (role === "server") {
      this.#pinging = new Job(() => ws.ping(""), { pauseMs: () => PING_MS }).runIn(PING_MS);
    }
  }

  /** The next message, or undefined after the end. */
  async read(): Promise<WebSocketPart | undefined> {
    using _turn = await this.#reading.lock();
    while (!this.#hasEnded) {
      const next = this.#received.shift();
      const part = next === undefined ? await this.#receive() : this.#take(next);
      if (part !== undefined) return part;
    }
    return undefined;
  }

  /** Sends a message. Resolves when the network has accepted it. After the end it is discarded. */
  send(message: Uint8Array | string): Promise<void> {
    this.#countData(message.length);
    return new Promise((resolve) => this.#ws.send(message, () => resolve()));
  }

  /**
   * Resolves when the other end has read all that was sent so far, or the WebSocket has ended. The other end
   * answers a ping in its turn, so its answer confirms what came before.
   */
  async taken(): Promise<void> {
    if (this.#hasEnded) return;
    this.#ws.ping(String(++this.#pings));
    await new Promise<void>((resolve) => this.#unanswered.set(this.#pings, resolve));
  }

  /**
   * Sends a close frame, and disconnects when the other end has answered or does not. The reason can have 123
   * bytes.
   */
  async close(code: number, reason: string): Promise<void> {
    this.#goodbye ??= { code, reason };
    try {
      this.#ws.close(code, reason);
    } catch {
      this.#finish(this.#goodbye); // a code that must not be sent, such as BROKEN
    }
    while (await this.read() !== undefined);
  }

  /** Disconnects at once from another end that is known to be gone. */
  abandon(reason: string): void {
    this.#finish({ code: BROKEN, reason });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close(1000, "");
  }

  async #receive(): Promise<undefined> {
    const silent = () => this.abandon(`the ${this.#other} has not responded for ${SILENCE_MS / 1000} s`);
    const timer = setTimeout(silent, SILENCE_MS);
    await new Promise<void>((resolve) => {
      this.#arrived = resolve;
      this.#ws.resume();
    });
    clearTimeout(timer);
  }

  #take(received: Received): WebSocketPart | undefined {
    if (received.kind === "end") return void this.#finish(received.end);
    const { kind, data } = received;
    if (kind === "binary") this.#countData(data.length);
    if (kind === "binary" && data.length > 0) return { kind, bytes: withOwnBuffer(data) };
    const isPaid = this.#paidEmptyFrames >= 1;
    if (isPaid) this.#paidEmptyFrames--;
    if (!isPaid && this.#emptyFrames.exceeded()) {
      this.abandon(`more than ${EMPTY_MAX} empty frames in a second`);
    } else if (kind === "text") return { kind, text: new TextDecoder().decode(data) };
    else if (kind === "pong") this.#confirm(Number(new TextDecoder().decode(data)));
    else if (kind === "ping") {
      if (this.#ping === undefined) this.#answer(data);
      this.#ping = data;
    }
    return undefined;
  }

  #countData(bytes: number): void {
    this.#paidEmptyFrames = Math.min(EMPTY_MAX, this.#paidEmptyFrames + bytes / BYTES_PER_EMPTY);
  }

  #answer(ping: Uint8Array): void {
    this.#ws.pong(ping, undefined, () => {
      if (this.#ping === ping) this.#ping = undefined;
      if (this.#ping !== undefined) this.#answer(this.#ping);
    });
  }

  /** Only the last of several pings has to be answered (RFC 6455 §5.5.3). */
  #confirm(last: number): void {
    for (const [number, resolve] of this.#unanswered) {
      if (number > last) break;
      this.#unanswered.delete(number);
      resolve();
    }
  }

  #finish(end: WebSocketEnd): void {
    this.#hasEnded = true;
    this.#pinging?.[Symbol.dispose]();
    this.#confirm(Infinity);
    this.#ws.terminate();
    this.#arrived();
    this.#ending.resolve(end);
  }
}

/** Copies a message only if it shares its buffer. */
function withOwnBuffer(data: Uint8Array): Uint8Array<ArrayBuffer> {
  const isWhole = data.buffer instanceof ArrayBuffer && data.length === data.buffer.byteLength;
  return isWhole ? new Uint8Array(data.buffer) : new Uint8Array(data);
}
