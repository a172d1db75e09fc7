// SPDX-License-Identifier: GPL-2.0-or-later
import type { Files } from "../../posix/files.ts";

/** All images in backups have QEMU's default geometry. */
const CLUSTER_BITS = 16;
export const CLUSTER_BYTES = 2 ** CLUSTER_BITS;
export const TABLE_ENTRIES = CLUSTER_BYTES / 8;
const REFCOUNTS_PER_BLOCK = CLUSTER_BYTES / 2;
/** Each covers 2 GiB of the file. */
const CACHED_REFCOUNT_BLOCKS = 128;
/** In a table entry: the cluster has a refcount of 1. */
const COPIED = 1n << 63n;
const HEADER_BYTES = 112;
const BACKING_NAME_AT = 136;
/** Each write is synced, so data is collected first. */
const WRITE_BYTES = 8 << 20;

export interface Qcow2Shape {
  /** The size that a guest sees. */
  readonly bytes: number;
  /** The backing file, which is qcow2. */
  readonly base: string | undefined;
  readonly isZstd: boolean;
  /** How many L2 tables it gets. */
  readonly tables: number;
  /** At most so much is appended. */
  readonly dataBytes: number;
}

/**
 * Writes a qcow2 image (QEMU's docs/interop/qcow2.txt) into an empty file, in bounded memory. All metadata
 * comes first: the header, the L1 table, the refcount table and blocks, and the L2 tables.
 */
export class Qcow2Builder {
  readonly #files: Files;
  readonly #file: string;
  readonly #shape: Qcow2Shape;
  readonly #l1: DataView<ArrayBuffer>;
  readonly #refcountTable: DataView<ArrayBuffer>;
  readonly #refcountTableAt: number;
  readonly #refcountBlocks = new Map<number, DataView<ArrayBuffer>>();
  readonly #dataAt: number;
  #nextTableAt: number;
  #buffer = new Uint8Array(WRITE_BYTES);
  #bufferAt: number;
  #buffered = 0;

  constructor(files: Files, file: string, shape: Qcow2Shape) {
    this.#files = files;
    this.#file = file;
    this.#shape = shape;
    this.#l1 = emptyView(8 * Math.ceil(shape.bytes / (TABLE_ENTRIES * CLUSTER_BYTES)));
    this.#refcountTableAt = CLUSTER_BYTES + roundUp(this.#l1.byteLength, CLUSTER_BYTES);
    const clusters = (this.#refcountTableAt + shape.dataBytes) / CLUSTER_BYTES + shape.tables;
    // Each block also has to count itself, and its share of the table.
    const blocks = Math.ceil(clusters / (REFCOUNTS_PER_BLOCK - 2));
    this.#refcountTable = emptyView(roundUp(8 * blocks, CLUSTER_BYTES));
    for (let block = 0; block < blocks; block++) {
      this.#refcountTable.setBigUint64(8 * block, BigInt(this.#refcountBlockAt(block)));
    }
    this.#nextTableAt = this.#refcountBlockAt(blocks);
    this.#dataAt = this.#nextTableAt + shape.tables * CLUSTER_BYTES;
    this.#bufferAt = this.#dataAt;
  }

  /** Where the next data goes. */
  get end(): number {
    return this.#bufferAt + this.#buffered;
  }

  async append(data: Uint8Array): Promise<void> {
    for (let done = 0; done < data.length;) {
      const part = data.subarray(done, done + WRITE_BYTES - this.#buffered);
      this.#buffer.set(part, this.#buffered);
      this.#buffered += part.length;
      done += part.length;
      if (this.#buffered === WRITE_BYTES) await this.#flushData();
    }
  }

  /** Pads the data to a multiple of so many bytes. */
  async align(bytes: number): Promise<void> {
    await this.append(new Uint8Array(roundUp(this.end, bytes) - this.end));
  }

  /** Counts a reference to each cluster that a range of the file touches. */
  async reference(at: number, length: number): Promise<void> {
    for (let cluster = Math.floor(at / CLUSTER_BYTES); cluster * CLUSTER_BYTES < at + length; cluster++) {
      const index = Math.floor(cluster / REFCOUNTS_PER_BLOCK);
      const block = this.#refcountBlocks.get(index) ?? await this.#loadRefcounts(index);
      const position = 2 * (cluster % REFCOUNTS_PER_BLOCK);
      block.setUint16(position, block.getUint16(position) + 1);
    }
  }

  async addTable(index: number, entries: BigUint64Array): Promise<void> {
    const table = emptyView(CLUSTER_BYTES);
    entries.forEach((entry, at) => table.setBigUint64(8 * at, entry));
    await this.#write(this.#nextTableAt, table);
    this.#l1.setBigUint64(8 * index, BigInt(this.#nextTableAt) | COPIED);
    this.#nextTableAt += CLUSTER_BYTES;
  }

  /** The image is on stable storage when this resolves. */
  async finish(): Promise<void> {
    await this.#flushData();
    await this.reference(0, this.#dataAt);
    await this.#flushRefcounts();
    await this.#write(0, this.#header());
    await this.#write(CLUSTER_BYTES, this.#l1);
    await this.#write(this.#refcountTableAt, this.#refcountTable);
  }

  #header(): DataView<ArrayBuffer> {
    const { bytes, base, isZstd } = this.#shape;
    const header = emptyView(CLUSTER_BYTES);
    const setText = (at: number, text: string): number =>
      new TextEncoder().encodeInto(text, new Uint8Array(header.buffer, at)).written;
    header.setUint32(0, 0x514649fb); // magic
    header.setUint32(4, 3); // version
    header.setUint32(20, CLUSTER_BITS);
    header.setBigUint64(24, BigInt(bytes));
    header.setUint32(36, this.#l1.byteLength / 8);
    header.setBigUint64(40, BigInt(CLUSTER_BYTES)); // l1_table_offset
    header.setBigUint64(48, BigInt(this.#refcountTableAt));
    header.setUint32(56, this.#refcountTable.byteLength / CLUSTER_BYTES);
    header.setBigUint64(72, isZstd ? 8n : 0n); // incompatible_features
    header.setUint32(96, 4); // refcount_order
    header.setUint32(100, HEADER_BYTES);
    header.setUint8(104, Number(isZstd)); // compression_type
    if (base !== undefined) {
      header.setUint32(HEADER_BYTES, 0xe2792aca); // the extension with the backing format
      header.setUint32(HEADER_BYTES + 4, setText(HEADER_BYTES + 8, "qcow2"));
      header.setBigUint64(8, BigInt(BACKING_NAME_AT));
      header.setUint32(16, setText(BACKING_NAME_AT, base));
    }
    return header;
  }

  #refcountBlockAt(index: number): number {
    return this.#refcountTableAt + this.#refcountTable.byteLength + index * CLUSTER_BYTES;
  }

  async #loadRefcounts(index: number): Promise<DataView<ArrayBuffer>> {
    if (this.#refcountBlocks.size >= CACHED_REFCOUNT_BLOCKS) await this.#flushRefcounts();
    const block = emptyView(CLUSTER_BYTES);
    const stored = await this.#files.readStart(this.#file, CLUSTER_BYTES, this.#refcountBlockAt(index));
    new Uint8Array(block.buffer).set(stored);
    this.#refcountBlocks.set(index, block);
    return block;
  }

  async #flushRefcounts(): Promise<void> {
    for (const [index, block] of this.#refcountBlocks) await this.#write(this.#refcountBlockAt(index), block);
    this.#refcountBlocks.clear();
  }

  async #flushData(): Promise<void> {
    await this.#files.writeAt(this.#file, this.#bufferAt, this.#buffer.subarray(0, this.#buffered), true);
    this.#bufferAt = this.end;
    this.#buffered = 0;
    this.#buffer = new Uint8Array(WRITE_BYTES);
  }

  async #write(at: number, content: DataView<ArrayBuffer>): Promise<void> {
    await this.#files.writeAt(this.#file, at, new Uint8Array(content.buffer));
  }
}

function roundUp(value: number, unit: number): number {
  return Math.ceil(value / unit) * unit;
}

function emptyView(bytes: number): DataView<ArrayBuffer> {
  return new DataView(new ArrayBuffer(bytes));
}
