// SPDX-License-Identifier: GPL-2.0-or-later
const encoder = new TextEncoder();
/** The most bytes of UTF-8 for one UTF-16 code unit. */
const UNIT_BYTES = 3;
const NEWLINE = 0x0a;

/**
 * Collects UTF-8. Megabytes of short lines take three times as long as strings, which have to be flattened,
 * encoded and collected as garbage.
 */
export class TextBuffer implements Disposable {
  #bytes: Uint8Array<ArrayBuffer>;
  #length = 0;
  /** Earlier, smaller buffers. Results of {@link add} may still point into them. */
  readonly #outgrown: ArrayBuffer[] = [];

  /** @param capacity the number of bytes that it is expected to get */
  constructor(capacity = 1024) {
    this.#bytes = new Uint8Array(capacity);
  }

  /** All that was added so far. */
  get bytes(): Uint8Array<ArrayBuffer> {
    return this.#bytes.subarray(0, this.#length);
  }

  /** Adds a text, and returns its bytes. */
  add(text: string): Uint8Array {
    this.#reserve(UNIT_BYTES * text.length);
    const start = this.#length;
    this.#length += encoder.encodeInto(text, this.#bytes.subarray(start)).written;
    return this.#bytes.subarray(start, this.#length);
  }

  /** Adds a line of two parts and a number. */
  addLine(first: Uint8Array, second: Uint8Array, value: number): void {
    const digits = String(value);
    this.#reserve(first.length + second.length + digits.length + 1);
    const bytes = this.#bytes;
    bytes.set(first, this.#length);
    bytes.set(second, this.#length + first.length);
    let at = this.#length + first.length + second.length;
    for (let n = 0; n < digits.length; n++) bytes[at++] = digits.charCodeAt(n);
    bytes[at++] = NEWLINE;
    this.#length = at;
  }

  /** Frees the memory that {@link bytes} does not need. Earlier results of {@link add} become invalid. */
  trim(): void {
    for (const buffer of this.#outgrown.splice(0)) buffer.transfer(0);
  }

  /** Frees all memory now. V8 would let dozens of megabytes of such buffers pile up. */
  [Symbol.dispose](): void {
    this.trim();
    this.#bytes.buffer.transfer(0);
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#bytes.length) return;
    const larger = new Uint8Array(2 * (this.#length + more));
    larger.set(this.bytes);
    this.#outgrown.push(this.#bytes.buffer);
    this.#bytes = larger;
  }
}
