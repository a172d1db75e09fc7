// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { type ByteStream, writeAll } from "../std/bytes.ts";
import { errorMessage } from "../model/error.ts";
import { Mutex } from "../std/mutex.ts";
import { RateLimit } from "../std/rate_limit.ts";
import { encodeFrame, type Frame, FrameReader, Opcode, type Sender } from "./websocket_frames.ts";

/** A text message, or a piece of a binary one. Binary messages are not collected. */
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
/** How long the other end may take to answer our close frame. */
const GOODBYE_MS = 2_000;
const CHUNK_BYTES = 64 * 1024;
const TEXT_MAX = 64 * 1024;
/** How many frames without content (pings, texts, empty ones) are accepted in a second. */
const EMPTY_MAX = 1_000;
const NO_CODE = 1005;

const NO_MASK = new Uint8Array();

/**
 * An open WebSocket (RFC 6455), of a client or a server. Unlike the runtime's own it has flow control: unread
 * data stays in the network, and sending waits for the network.
 */
export class WebSocketConnection implements AsyncDisposable {
  /** Resolves when the WebSocket has ended, for whatever reason. */
  readonly ended: Promise<WebSocketEnd>;
  readonly #connection: ByteStream;
  readonly #role: Sender;
  readonly #other: Sender;
  readonly #frames: FrameReader;
  readonly #ending = Promise.withResolvers<WebSocketEnd>();
  readonly #reading = new Mutex();
  readonly #writing = new Mutex();
  readonly #emptyFrames = new RateLimit(EMPTY_MAX);
  /** The parts of an incomplete text, and their length. */
  #text: Uint8Array[] | undefined;
  #textLength = 0;
  /** The next ping to be answered. If several arrive meanwhile, only the last is (RFC 6455 §5.5.3). */
  #ping: Uint8Array | undefined;
  #isAnswering = false;
  #end: WebSocketEnd | undefined;
  /** Set once our close frame is sent. */
  #leaving: ReturnType<typeof setTimeout> | undefined;

  readonly #pinging: ReturnType<typeof setInterval> | undefined;
  /** Called when a ping is answered, by the number of the ping, in order. */
  readonly #unanswered = new Map<number, () => void>();
  #pings = 0;

  /**
   * @param role of this end
   * @param rest the data that has arrived since the handshake
   */
  constructor(connection: ByteStream, role: Sender, rest: Uint8Array = new Uint8Array()) {
    this.#connection = connection;
    this.#role = role;
    this.#other = role === "client" ? "server" : "client";
    this.#frames = new FrameReader(this.#other);
    this.#frames.feed(rest);
    this.ended = this.#ending.promise;
    if (role === "server") {
      this.#pinging = setInterval(() => inBackground(this.#write(Opcode.ping, new Uint8Array())), PING_MS);
    }
  }

  /** The next message or piece of one, or undefined after the end. */
  async read(): Promise<WebSocketPart | undefined> {
    using _turn = await this.#reading.lock();
    try {
      while (this.#end === undefined) {
        const frame = this.#frames.next();
        const part = frame === undefined ? await this.#receive() : this.#take(frame);
        if (part !== undefined) return part;
      }
    } catch (error) {
      this.#finish({ code: BROKEN, reason: errorMessage(error) });
    }
    return undefined;
  }

  /** Sends a message. Resolves when the network has accepted it. After the end it is discarded. */
  async send(message: Uint8Array | string): Promise<void> {
    if (typeof message === "string") await this.#write(Opcode.text, new TextEncoder().encode(message));
    else await this.#write(Opcode.binary, message);
  }

  /**
   * Resolves when the other end has read all that was sent so far, or the WebSocket has ended. The other end
   * answers a ping in its turn, so its answer confirms what came before.
   */
  async taken(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const number = ++this.#pings;
    this.#unanswered.set(number, resolve);
    if (this.#end !== undefined) this.#confirm(number);
    await this.#write(Opcode.ping, new TextEncoder().encode(String(number)));
    await promise;
  }

  /**
   * Sends a close frame, and disconnects when the other end has answered or does not. The reason can have 123
   * bytes.
   */
  async close(code: number, reason: string): Promise<void> {
    if (this.#end === undefined) {
      inBackground(this.#sayGoodbye({ code, reason }, closePayload(code, reason)));
      while (await this.read() !== undefined);
    }
    await this.ended;
  }

  /** Disconnects at once from another end that is known to be gone. */
  abandon(reason: string): void {
    this.#finish({ code: BROKEN, reason });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close(1000, "");
  }

  async #receive(): Promise<undefined> {
    const chunk = new Uint8Array(CHUNK_BYTES);
    const timer = setTimeout(() => {
      this.#finish({
        code: BROKEN,
        reason: `the ${this.#other} has not responded for ${SILENCE_MS / 1000} s`,
      });
    }, SILENCE_MS);
    try {
      const count = await this.#connection.read(chunk);
      if (count === null) this.#finish({ code: BROKEN, reason: `the ${this.#other} hung up` });
      else this.#frames.feed(chunk.subarray(0, count));
    } finally {
      clearTimeout(timer);
    }
  }

  #take({ opcode, final, payload }: Frame): WebSocketPart | undefined {
    const isBinary = opcode === Opcode.binary || (opcode === Opcode.continuation && this.#text === undefined);
    if (!isBinary || payload.length === 0) {
      if (this.#emptyFrames.exceeded()) throw new Error(`more than ${EMPTY_MAX} empty frames in a second`);
      if (isBinary) return undefined;
    }
    switch (opcode) {
      case Opcode.binary:
        return { kind: "binary", bytes: payload };
      case Opcode.text:
        this.#text = [];
        this.#textLength = 0;
        return this.#gather(this.#text, payload, final);
      case Opcode.continuation:
        if (this.#text !== undefined) return this.#gather(this.#text, payload, final);
        return { kind: "binary", bytes: payload };
      case Opcode.ping:
        this.#ping = payload;
        if (!this.#isAnswering) inBackground(this.#answerPings());
        return undefined;
      case Opcode.pong:
        this.#confirm(Number(new TextDecoder().decode(payload)));
        return undefined;
      case Opcode.close:
        this.#takeGoodbye(payload);
        return undefined;
      default: // reserved
        return undefined;
    }
  }

  async #answerPings(): Promise<void> {
    this.#isAnswering = true;
    while (this.#ping !== undefined) {
      const payload = this.#ping;
      this.#ping = undefined;
      await this.#write(Opcode.pong, payload);
    }
    this.#isAnswering = false;
  }

  /** Only the last of several pings has to be answered (RFC 6455 §5.5.3). */
  #confirm(last: number): void {
    for (const [number, resolve] of this.#unanswered) {
      if (number > last) break;
      this.#unanswered.delete(number);
      resolve();
    }
  }

  #gather(parts: Uint8Array[], payload: Uint8Array, final: boolean): WebSocketPart | undefined {
    this.#textLength += payload.length;
    if (this.#textLength > TEXT_MAX) throw new Error("the text is too long");
    if (payload.length > 0) parts.push(payload);
    if (!final) return undefined;
    this.#text = undefined;
    const decoder = new TextDecoder();
    return {
      kind: "text",
      text: parts.map((part) => decoder.decode(part, { stream: true })).join("") + decoder.decode(),
    };
  }

  #takeGoodbye(payload: Uint8Array<ArrayBuffer>): void {
    const code = payload.length >= 2
      ? new DataView(payload.buffer, payload.byteOffset).getUint16(0)
      : NO_CODE;
    this.#end = { code, reason: new TextDecoder().decode(payload.subarray(2)) };
    if (this.#leaving !== undefined) this.#finish(this.#end);
    else inBackground(this.#sayGoodbye(this.#end, payload.subarray(0, 2)).then((end) => this.#finish(end)));
  }

  async #sayGoodbye(end: WebSocketEnd, payload: Uint8Array): Promise<WebSocketEnd> {
    this.#leaving ??= setTimeout(() => this.#finish(end), GOODBYE_MS);
    await this.#write(Opcode.close, payload);
    return end;
  }

  async #write(opcode: number, payload: Uint8Array): Promise<void> {
    const mask = this.#role === "client" ? crypto.getRandomValues(new Uint8Array(4)) : NO_MASK;
    using _turn = await this.#writing.lock();
    if (this.#end !== undefined && opcode !== Opcode.close) return;
    try {
      await writeAll(this.#connection, encodeFrame(opcode, payload, mask));
    } catch {
      // The reader reports the reason, with the other end's close frame if there was one.
    }
  }

  #finish(end: WebSocketEnd): void {
    this.#end ??= end;
    clearTimeout(this.#leaving);
    clearInterval(this.#pinging);
    this.#confirm(Infinity);
    closeQuietly(this.#connection);
    this.#ending.resolve(this.#end);
  }
}

function closePayload(code: number, reason: string): Uint8Array {
  const text = new TextEncoder().encode(reason);
  const payload = new Uint8Array(2 + text.length);
  new DataView(payload.buffer).setUint16(0, code);
  payload.set(text, 2);
  return payload;
}

/** Closes a connection that may be closed already. */
export function closeQuietly(connection: ByteStream | undefined): void {
  try {
    connection?.close();
  } catch {
    // already closed
  }
}
