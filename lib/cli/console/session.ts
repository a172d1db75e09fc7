// SPDX-License-Identifier: GPL-2.0-or-later
import type { ConsoleStream } from "../../http/console_stream.ts";
import { isPassing } from "../../http/console_protocol.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { reasonOf } from "../../posix/reason.ts";
import { writeAll } from "../../std/bytes.ts";
import { delay } from "../../std/delay.ts";
import { outputError } from "../output/terminal.ts";

/** How long to try to connect again, and the delays between attempts: the first and the longest. */
const RECONNECT_MS = 120_000;
const RETRY_MS = 250;
const RETRY_MAX_MS = 2_000;
const CHUNK_BYTES = 4096;

export interface SessionOptions {
  /** @throws VirtxError */
  readonly dial: (signal: AbortSignal) => Promise<ConsoleStream>;
  readonly input: { read(buffer: Uint8Array): Promise<number | null> };
  readonly output: { write(bytes: Uint8Array): Promise<number> };
  /**
   * Whether the input is a terminal. Then there can be an escape key, and input is dropped while
   * disconnected.
   */
  readonly isTyped: boolean;
  /** The byte of the escape key, or undefined if there is none. */
  readonly escape: number | undefined;
  /** Prints a message for the user. */
  readonly say: (text: string) => void;
  readonly signal: AbortSignal;
}

/** How a session ended: the user left, or the console was closed with this code and reason. */
export type SessionEnd = "left" | { readonly code: number; readonly reason: string };

/**
 * Connects a user with a console. It passes the guest's output and the user's input on unchanged, and
 * connects again if the connection breaks or the guest moves to another host. The end of the input does not
 * end the session, because the guest can still print something.
 */
export class Session {
  readonly #o: SessionOptions;
  readonly #left = new AbortController();
  #line: ConsoleStream | undefined;
  #connected = Promise.withResolvers<void>();
  #typed: Promise<void> = Promise.resolve();

  constructor(options: SessionOptions) {
    this.#o = options;
  }

  /**
   * Runs until the session ends.
   * @param line the first connection
   * @throws VirtxError why it cannot connect again; the signal's reason
   */
  async run(line: ConsoleStream): Promise<SessionEnd> {
    const { signal, say } = this.#o;
    const over = Promise.withResolvers<never>();
    over.promise.catch(() => {});
    const abort = () => over.reject(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    const left = new Promise<"left">((resolve) => {
      this.#left.signal.addEventListener("abort", () => resolve("left"), { once: true });
    });
    this.#attach(line);
    this.#type().catch(over.reject);
    try {
      for (;;) {
        signal.throwIfAborted();
        const end = await Promise.race([this.#print(line), left, over.promise]);
        if (end === "left" || !isPassing(end.code)) return end;
        this.#line = undefined;
        say(`${sentence(end.reason)} Reconnecting…`);
        const again = await Promise.race([this.#again(), left, over.promise]);
        if (again === "left") return again;
        line = again;
        say("Reconnected.");
        this.#attach(line);
      }
    } finally {
      signal.removeEventListener("abort", abort);
      this.#left.abort();
      line.close();
      await line.ended;
    }
  }

  #attach(line: ConsoleStream): void {
    this.#line = line;
    this.#connected.resolve();
    this.#connected = Promise.withResolvers();
  }

  async #print(line: ConsoleStream): Promise<SessionEnd> {
    for (let bytes = await line.read(); bytes !== undefined; bytes = await line.read()) {
      try {
        await writeAll(this.#o.output, bytes);
      } catch (error) {
        if (error instanceof Deno.errors.BrokenPipe) return "left"; // the reader has gone
        throw outputError(error);
      }
    }
    return await line.ended;
  }

  async #type(): Promise<void> {
    const { input, isTyped, escape } = this.#o;
    const buffer = new Uint8Array(CHUNK_BYTES);
    for (;;) {
      const count = await input.read(buffer).catch((cause) => {
        throw new VirtxError("invalid", `Cannot read standard input: ${reasonOf(cause)}`, { cause });
      });
      if (count === null && isTyped) return this.#left.abort(); // the terminal was closed
      if (count === null) return;
      const bytes = buffer.slice(0, count);
      const end = isTyped && escape !== undefined ? bytes.indexOf(escape) : -1;
      const sending = this.#send(end < 0 ? bytes : bytes.slice(0, end));
      if (end >= 0) {
        this.#left.abort();
        return;
      }
      // The escape key must work even if the guest reads nothing.
      if (!isTyped) await sending;
    }
  }

  #send(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    this.#typed = this.#typed.then(async () => {
      while (this.#line === undefined && !this.#o.isTyped) await this.#connected.promise;
      await this.#line?.write(bytes);
    });
    return this.#typed;
  }

  /**
   * Connects again. This can take a while: the hosts may have to notice first that a host or this client was
   * lost.
   */
  async #again(): Promise<ConsoleStream> {
    const { dial, say } = this.#o;
    const signal = AbortSignal.any([this.#o.signal, this.#left.signal]);
    const deadline = performance.now() + RECONNECT_MS;
    let said = "";
    for (let pause = RETRY_MS;; pause = Math.min(pause * 2, RETRY_MAX_MS)) {
      await delay(pause);
      try {
        return await dial(signal);
      } catch (error) {
        if (!(error instanceof VirtxError) || performance.now() > deadline) throw error;
        if (said !== error.message && pause === RETRY_MAX_MS) say(`Still trying: ${errorMessage(error)}`);
        said = error.message;
      }
    }
  }
}

function sentence(text: string): string {
  return /[.!?]$/.test(text) ? text : `${text[0]?.toUpperCase() ?? ""}${text.slice(1)}.`;
}
