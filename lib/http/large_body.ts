// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { safe } from "../model/message.ts";

const PIECE_BYTES = 256 * 1024;
const TOO_SLOW = "the client did not take it in time, and others needed the memory";

/** The pieces of bodies that were sent before, such as cached lists. They go when memory is collected. */
const copies = new WeakMap<Uint8Array, WeakRef<Uint8Array<ArrayBuffer>>[]>();

/** How many answers still need bytes that are freed after their use. */
const users = new WeakMap<Uint8Array, number>();

/** The body of a large answer. It stays in memory until the client has read it. */
export class LargeBody {
  readonly length: number;
  /** Undefined after {@link giveUp}. */
  #bytes: Uint8Array<ArrayBuffer> | undefined;
  /** The pieces that other answers with the same bytes share. Undefined for the first such answer. */
  readonly #shared: WeakRef<Uint8Array<ArrayBuffer>>[] | undefined;
  #takenMs = performance.now();

  /** @param bytes must never change afterwards */
  constructor(bytes: Uint8Array<ArrayBuffer>) {
    this.length = bytes.length;
    this.#bytes = bytes;
    this.#shared = copies.get(bytes);
    if (this.#shared === undefined) copies.set(bytes, []);
  }

  /** How long ago the client last read a piece. */
  get unreadMs(): number {
    return performance.now() - this.#takenMs;
  }

  /** Frees the memory. If the client continues to read, the answer ends with an error. */
  giveUp(): void {
    this.#bytes = undefined;
  }

  /**
   * Has the bytes freed once they are sent, instead of at V8's next full collection. All answers with these
   * bytes must call this before any is sent, and nothing else may use their buffer.
   */
  freeAfterUse(): void {
    if (this.#bytes) users.set(this.#bytes, (users.get(this.#bytes) ?? 0) + 1);
  }

  /** Says that the body was sent, or replaced by a compressed one. */
  finish(): void {
    const bytes = this.#bytes;
    const count = bytes && users.get(bytes);
    if (!bytes || !count) return;
    this.#bytes = undefined;
    users.set(bytes, count - 1);
    if (count === 1) bytes.buffer.transfer(0);
  }

  /**
   * Returns the body in pieces. With a complete body, Deno.serve would copy all of it, which costs twice as
   * much, and would not report when it was sent.
   */
  stream(): ReadableStream<Uint8Array<ArrayBuffer>> {
    let next = 0;
    return new ReadableStream(
      {
        pull: (controller) => {
          this.#takenMs = performance.now();
          if (next * PIECE_BYTES >= this.length) return controller.close();
          // An error, not just an early end: some clients do not compare the length.
          if (this.#bytes === undefined) return controller.error(new VirtxError("timeout", safe(TOO_SLOW)));
          controller.enqueue(this.#piece(this.#bytes, next++));
          if (next * PIECE_BYTES >= this.length) this.finish();
        },
      },
      { highWaterMark: 0 },
    );
  }

  /** Returns a copy: a view would keep the whole body in memory for a client that does not read. */
  #piece(bytes: Uint8Array<ArrayBuffer>, number: number): Uint8Array<ArrayBuffer> {
    const known = this.#shared?.[number]?.deref();
    if (known !== undefined) return known;
    const piece = bytes.slice(number * PIECE_BYTES, (number + 1) * PIECE_BYTES);
    if (this.#shared !== undefined) this.#shared[number] = new WeakRef(piece);
    return piece;
  }
}
