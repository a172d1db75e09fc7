// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Buffers for bulk data. V8 counts their bytes against the limit of its heap, so new ones at the rate of a
 * disk copy cause a full collection every few dozen MiB, which costs more than the copy. Freeing them early
 * does not help: they must be used again, and the runtime's own chunks must go while they are young.
 */

/** Less data is not worth a large buffer. */
const POOLED_MIN_BYTES = 1 << 20;

/** Lends buffers of one size. An idle process frees them. */
export class SpareBuffers {
  readonly #capacity: number;
  readonly #spare: WeakRef<ArrayBuffer>[] = [];

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  /** So many bytes, with any content. */
  take(bytes: number): Uint8Array<ArrayBuffer> {
    if (bytes < POOLED_MIN_BYTES || bytes > this.#capacity) return new Uint8Array(bytes);
    return new Uint8Array(this.#spare.pop()?.deref() ?? new ArrayBuffer(this.#capacity), 0, bytes);
  }

  /** Takes back any part of what {@link take} has returned. Nothing may use its buffer afterwards. */
  giveBack({ buffer }: Uint8Array<ArrayBuffer>): void {
    if (buffer.byteLength !== this.#capacity) return;
    this.#spare.push(new WeakRef(buffer));
    // Only the executable exposes it (--expose-gc).
    const { gc } = globalThis as { readonly gc?: (how: { readonly type: "minor" }) => void };
    gc?.({ type: "minor" });
  }
}
