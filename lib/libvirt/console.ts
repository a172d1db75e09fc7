// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { Mutex } from "../std/mutex.ts";
import { VirtxError } from "../model/error.ts";
import type { Semaphore } from "../std/semaphore.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { Stream } from "./bindings/stream.ts";

/**
 * Why a console ended:
 * - `closed`: its user closed it.
 * - `ended`: libvirt ended it, because the guest stopped or left, or another program took the console.
 * - `taken`: another user of virtxd took it.
 * - `lost`: the connection to libvirt was lost.
 * - `unread`: the guest's output was not read in time.
 * - `untaken`: the guest does not read its input.
 */
export interface ConsoleEnd {
  readonly kind: "closed" | "ended" | "taken" | "lost" | "unread" | "untaken";
  readonly reason: string;
}

/** The most output that may wait to be read, in bytes. A guest never has to wait for a slow reader. */
const KEPT_MAX = 1024 * 1024;
/**
 * Bytes of input per millisecond: the speed of a serial line with 115,200 baud. A guest reads no faster from
 * such a line. Faster input would pile up in libvirtd and delay keepalive.
 */
const INPUT_RATE = 11.52;
/** The longest message with input, in bytes. A longer one would wait in libvirtd as a whole. */
const INPUT_BYTES = 512;
/** How far input may be ahead of the simulated line. */
const AHEAD_MS = 20;
/** After this time without progress, the guest counts as not reading its input. */
const UNTAKEN_MS = 5_000;
/** How long output is collected. A guest prints a few bytes at a time, and each would be an event. */
const GATHER_MS = 5;

/** Dependencies of a {@link Console}. */
export interface ConsoleSupport {
  /** Limits the calls that may have to wait for libvirtd. */
  readonly calls: Semaphore;
  /** Releases the stream. It is called once, when the console has ended. */
  readonly release: () => Promise<void>;
}

/** A guest's console: its output from now on, for a single reader, and its input. */
export class Console implements AsyncDisposable {
  /** Resolves when the console has ended, for whatever reason. Earlier output can still be read. */
  readonly ended: Promise<ConsoleEnd>;
  readonly #stream: Stream;
  readonly #support: ConsoleSupport;
  readonly #ending = Promise.withResolvers<ConsoleEnd>();
  readonly #sending = new Mutex();
  readonly #output: Uint8Array<ArrayBuffer>[] = [];
  #kept = 0;
  #wake: (() => void) | undefined;
  #end: ConsoleEnd | undefined;
  #gathering: ReturnType<typeof setTimeout> | undefined;
  /** When the simulated line will have transferred all input so far. */
  #lineFreeAt = 0;
  #released: Promise<void> | undefined;

  /** @param stream a stream that is connected to a console */
  constructor(stream: Stream, support: ConsoleSupport) {
    this.#stream = stream;
    this.#support = support;
    this.ended = this.#ending.promise;
  }

  /**
   * Resolves when the console has been released and libvirt has acknowledged that. Undefined if it has not
   * ended.
   */
  get released(): Promise<void> | undefined {
    return this.#released;
  }

  /** Starts to receive. @throws VirtxError with libvirt's reason */
  async start(): Promise<void> {
    await this.#stream.watch(() => this.#receive());
  }

  /** Returns the next output of the guest, or undefined if the console has ended and everything was read. */
  async read(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    for (;;) {
      const bytes = this.#output.shift();
      if (bytes !== undefined) {
        this.#kept -= bytes.length;
        return bytes;
      }
      if (this.#end !== undefined) return undefined;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  /** Sends input. Resolves when libvirt has received all of it. Input after the end is dropped. */
  async write(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    using _turn = await this.#sending.lock();
    for (let at = 0; at < bytes.length && this.#end === undefined; at += INPUT_BYTES) {
      await this.#type(bytes.slice(at, at + INPUT_BYTES));
    }
  }

  /**
   * Ends the console, if it has not ended yet. {@link Symbol.asyncDispose} also waits until it is released.
   */
  end(end: ConsoleEnd): void {
    if (this.#end !== undefined) return;
    this.#end = end;
    clearTimeout(this.#gathering);
    this.#released = this.#support.release();
    this.#ending.resolve(end);
    this.#wake?.();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.end({ kind: "closed", reason: "it was closed" });
    await this.#released;
  }

  /** Runs within libvirt's callback. */
  #receive(): void {
    if (this.#end !== undefined) return;
    this.#stream.listen(false);
    for (;;) {
      const received = this.#stream.receive();
      if (received === undefined) break;
      if (typeof received === "string") return inBackground(this.#finish(received));
      this.#output.push(received);
      this.#kept += received.length;
      if (this.#kept > KEPT_MAX) {
        return this.end({ kind: "unread", reason: `${KEPT_MAX} bytes that the guest printed were not read` });
      }
    }
    this.#wake?.();
    this.#gathering = setTimeout(() => this.#stream.listen(true), GATHER_MS);
  }

  async #finish(how: "end" | "failure"): Promise<void> {
    if (how === "end") return this.end({ kind: "ended", reason: "libvirt ended it" });
    this.#failed(await this.#stream.failure());
  }

  async #type(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    const now = performance.now();
    const ahead = this.#lineFreeAt - now;
    if (ahead > AHEAD_MS) await settlesWithin(ahead, this.ended);
    if (this.#end !== undefined) return;
    this.#lineFreeAt = Math.max(now, this.#lineFreeAt) + bytes.length / INPUT_RATE;
    const begun = Promise.withResolvers<void>();
    const sending = this.#support.calls.run(async () => {
      begun.resolve();
      if (this.#end === undefined) await this.#stream.send(bytes);
    }).catch((error) => this.#failed(error));
    await Promise.race([begun.promise, this.ended]);
    if (this.#end !== undefined || await settlesWithin(UNTAKEN_MS, sending)) return;
    this.end({ kind: "untaken", reason: `the guest has taken no input for ${UNTAKEN_MS / 1000} s` });
  }

  #failed(error: unknown): void {
    if (!(error instanceof VirtxError)) throw error;
    this.end({ kind: error.kind === "unavailable" ? "lost" : "ended", reason: error.message });
  }
}
