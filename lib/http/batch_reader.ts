// SPDX-License-Identifier: GPL-2.0-or-later
import { setImmediate } from "node:timers";
import type { ByteStream } from "../std/bytes.ts";

const BUFFER_BYTES = 512 * 1024;
/** The largest TLS record. A shorter read shows that nothing more has arrived. */
const RECORD_BYTES = 16 * 1024;

/**
 * Reads all that has arrived on a connection as one piece. The runtime returns one TLS record at a time, and
 * passing each through a stream would cost more than its decryption.
 */
export class BatchReader {
  readonly #buffer = new Uint8Array(BUFFER_BYTES);
  /** A read that the last batch did not wait for, and where in the buffer it ends up. */
  #pending: { readonly count: Promise<number | null>; readonly offset: number } | undefined;

  constructor(private readonly connection: Pick<ByteStream, "read">) {}

  /** Null at the end. The end or an error is only reported after the data before it. */
  async read(): Promise<Uint8Array | null> {
    const start = this.#pending?.offset ?? 0;
    let count = await (this.#pending?.count ?? this.connection.read(this.#buffer));
    this.#pending = undefined;
    if (count === null) return null;
    let end = start + count;
    let nextTurn: Promise<null> | undefined;
    while (count >= RECORD_BYTES && end + RECORD_BYTES <= BUFFER_BYTES) {
      nextTurn ??= new Promise((resolve) => setImmediate(resolve, null));
      const reading = this.connection.read(this.#buffer.subarray(end));
      count = await Promise.race([reading, nextTurn]).catch(() => null);
      if (count === null) {
        this.#pending = { count: reading, offset: end };
        break;
      }
      end += count;
    }
    return this.#buffer.slice(start, end);
  }
}
