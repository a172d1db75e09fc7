// SPDX-License-Identifier: GPL-2.0-or-later
/** One piece of this length fills most of the 64 KiB buffer that the runtime reads into. */
const FULL_BYTES = 32 * 1024;

/** All pieces, end to end. */
export function concatBytes(pieces: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}

/**
 * Bytes that arrive in pieces, copied into one buffer that doubles when it is full. Keeping the pieces could
 * take many times the memory: a piece of one byte can hold on to a whole buffer of the runtime.
 */
export class ByteBuffer {
  readonly #grow: (bytes: number) => void;
  #buffer = new Uint8Array();
  #start = 0;
  #end = 0;

  /** @param grow is called before more memory is taken, and may throw */
  constructor(grow: (bytes: number) => void = () => {}) {
    this.#grow = grow;
  }

  get length(): number {
    return this.#end - this.#start;
  }

  /** The current content. It is valid until the next change. */
  get bytes(): Uint8Array<ArrayBuffer> {
    return this.#buffer.subarray(this.#start, this.#end);
  }

  /** Makes room for so many more bytes, if it is known that they will come. */
  reserve(bytes: number): void {
    if (this.#end + bytes > this.#buffer.length) this.#makeRoom(bytes);
  }

  append(piece: Uint8Array): void {
    this.reserve(piece.length);
    this.#buffer.set(piece, this.#end);
    this.#end += piece.length;
  }

  /** Appends a piece that nobody else uses any more, so that a large one need not be copied. */
  appendOwned(piece: Uint8Array<ArrayBuffer>): void {
    if (this.length > 0 || piece.length < FULL_BYTES) return this.append(piece);
    this.#grow(piece.buffer.byteLength);
    this.#buffer = piece;
    this.#start = 0;
    this.#end = piece.length;
  }

  /** Removes bytes from the front. */
  drop(count: number): void {
    this.#start += count;
    if (this.#start === this.#end) this.#start = this.#end = 0;
  }

  #makeRoom(more: number): void {
    const { bytes, length } = this;
    const needed = length + more;
    // An exact fit at first: most bodies come in one piece
    const capacity = length === 0 ? needed : 2 * needed;
    this.#grow(capacity - this.#buffer.length);
    this.#buffer = new Uint8Array(capacity);
    this.#buffer.set(bytes);
    this.#start = 0;
    this.#end = length;
  }
}

/** Frees the buffer of a piece that nobody uses any more. V8 would let tens of MiB pile up. */
export function release({ buffer }: Uint8Array<ArrayBuffer>): void {
  buffer.transfer(0);
}

/** A connection that carries bytes. Deno.Conn is one. */
export interface ByteStream {
  /** Resolves with the number of bytes that were read, or with null at the end. */
  read(into: Uint8Array): Promise<number | null>;
  /** Resolves with the number of bytes that were accepted, which can be fewer. */
  write(bytes: Uint8Array): Promise<number>;
  close(): void;
}

/** Writes all of the bytes: one write may take only some of them. */
export async function writeAll(to: Pick<ByteStream, "write">, bytes: Uint8Array): Promise<void> {
  for (let rest = bytes; rest.length > 0;) rest = rest.subarray(await to.write(rest));
}
