// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { endOf, type Range } from "../model/storage/disk_ranges.ts";
import type { Files } from "../posix/files.ts";
import { release } from "../std/bytes.ts";
import { inspectImage } from "./image.ts";
import { QCOW2_HEADER_BYTES } from "./formats/qcow2.ts";

/** The bits of a table's entry. */
const OFFSET = 0x00ff_ffff_ffff_fe00n;
const COMPRESSED = 1n << 62n;
/** The same bit in an entry's upper half. */
const COMPRESSED_HIGH = 1 << 30;
export const ZERO_ENTRY = 1n;
/** The incompatible feature by which clusters are compressed with zstd instead of zlib. */
const ZSTD = 8n;
/** The incompatible feature by which entries have another form. */
const EXTENDED_L2 = 16n;
const ENTRY_BYTES = 8;
/** With that feature, each entry is followed by bitmaps for so many parts of its cluster. */
const SUBCLUSTERS = 32;
export const SECTOR_BYTES = 512;
/** Compressed clusters are small, so several are read at once. */
const READ_AHEAD_BYTES = 256 << 10;

/** Reads a part of the image file, into a buffer that nobody else uses. */
export type ReadRange = (bytes: number, offset: number) => Promise<Uint8Array<ArrayBuffer>>;

/** Bytes of a disk that one file has. */
export interface Run {
  /** On the disk. */
  readonly offset: number;
  readonly length: number;
  /** Where they are in the file. Undefined if they are all zero. */
  readonly at: number | undefined;
  /** If set, `at` is where a whole compressed cluster begins, and it takes at most so many bytes. */
  readonly compressedBytes?: number;
}

/** Clusters that one file has. */
export interface AllocatedRun extends Pick<Run, "offset" | "length"> {
  readonly isZero: boolean;
}

/** The sectors of the file that hold a cluster. */
export interface StoredCluster {
  readonly at: number;
  readonly length: number;
  readonly isCompressed: boolean;
}

/**
 * Reads the tables of a qcow2 image that virtxd has made (QEMU's docs/interop/qcow2.txt, "Cluster mapping").
 */
export class Qcow2Reader {
  /** Small ranges that follow each other mostly lie in one L2 table. */
  #lastTable: { readonly index: number; readonly view: DataView } | undefined;

  private constructor(
    private readonly read: ReadRange,
    readonly clusterBytes: number,
    /** Where each L2 table is. 0 if there is none. */
    private readonly tables: readonly number[],
    private readonly hasSubclusters: boolean,
    readonly isZstd: boolean,
  ) {}

  /** @throws VirtxError invalid */
  static async open(
    files: Files,
    file: string,
    read: ReadRange = (bytes, offset) => files.readStart(file, bytes, offset),
  ): Promise<Qcow2Reader> {
    await inspectImage(files, file, "qcow2", () => true);
    const header = viewOf(await read(QCOW2_HEADER_BYTES, 0));
    if (header.getUint32(4) !== 3) throw unreadable();
    const count = header.getUint32(36);
    const l1 = entriesIn(viewOf(await read(count * ENTRY_BYTES, Number(header.getBigUint64(40)))), count);
    const tables = l1.map((entry) => Number(entry & OFFSET));
    const hasSubclusters = (header.getBigUint64(72) & EXTENDED_L2) !== 0n;
    const isZstd = (header.getBigUint64(72) & ZSTD) !== 0n;
    return new Qcow2Reader(read, 2 ** header.getUint32(20), tables, hasSubclusters, isZstd);
  }

  /** Whether everything is read from the backing file. */
  get isEmpty(): boolean {
    return this.tables.every((at) => at === 0);
  }

  /** The L2 tables that it has. */
  get tableIndexes(): readonly number[] {
    return this.tables.flatMap((at, index) => at === 0 ? [] : index);
  }

  /** The entries of an L2 table. None if it lacks that table. */
  async entries(table: number): Promise<readonly bigint[]> {
    const view = await this.#table(table);
    return view ? entriesIn(view, this.clusterBytes / ENTRY_BYTES) : [];
  }

  async #table(index: number): Promise<DataView | undefined> {
    if (this.hasSubclusters) throw unreadable(); // only backups are read, and they have none
    const at = this.tables[index];
    if (!at) return undefined;
    if (this.#lastTable?.index === index) return this.#lastTable.view;
    const view = viewOf(await this.read(this.clusterBytes, at));
    if (view.byteLength < this.clusterBytes) throw unreadable();
    this.#lastTable = { index, view };
    return view;
  }

  /** Where an entry other than 0 points. Undefined if its cluster is all zero. */
  locate(entry: bigint): StoredCluster | undefined {
    if (!(entry & COMPRESSED)) {
      if (entry & ZERO_ENTRY) return undefined;
      return { at: Number(entry & OFFSET), length: this.clusterBytes, isCompressed: false };
    }
    if (!this.isZstd) throw unreadable();
    const offsetBits = 70 - Math.log2(this.clusterBytes);
    const start = Number(BigInt.asUintN(offsetBits, entry));
    const sectors = 1 + Number(BigInt.asUintN(62, entry) >> BigInt(offsetBits));
    return { at: start - start % SECTOR_BYTES, length: sectors * SECTOR_BYTES, isCompressed: true };
  }

  /** What the file has of a range of the disk, in order. The rest is read from the backing file. */
  async runs(start: number, end: number): Promise<readonly Run[]> {
    const { clusterBytes } = this;
    const perTable = clusterBytes / ENTRY_BYTES, span = perTable * clusterBytes;
    const runs: Run[] = [];
    for (let table = Math.floor(start / span); table * span < end; table++) {
      const entries = await this.#table(table);
      const first = Math.max(0, Math.floor((start - table * span) / clusterBytes));
      const last = Math.min(perTable, Math.ceil((end - table * span) / clusterBytes));
      for (let index = first; entries && index < last; index++) {
        const entry = entries.getBigUint64(index * ENTRY_BYTES);
        const cluster = table * span + index * clusterBytes;
        const offset = Math.max(start, cluster), length = Math.min(end, cluster + clusterBytes) - offset;
        if (length <= 0 || entry === 0n) continue;
        const stored = this.locate(entry);
        if (stored?.isCompressed) {
          const skipped = Number(entry % BigInt(SECTOR_BYTES));
          runs.push({ offset, length, at: stored.at + skipped, compressedBytes: stored.length - skipped });
        } else add(runs, { offset, length, at: stored && stored.at + offset - cluster });
      }
    }
    return runs;
  }

  /**
   * The clusters that it has in a range, in runs, however they are compressed. A large disk has millions of
   * entries, so they are read as plain numbers.
   */
  async allocated(start: number, end: number): Promise<readonly AllocatedRun[]> {
    if (this.hasSubclusters) throw unreadable();
    const { clusterBytes } = this;
    const perTable = clusterBytes / ENTRY_BYTES;
    const runs: { offset: number; length: number; isZero: boolean }[] = [];
    for (let first = Math.floor(start / clusterBytes); first * clusterBytes < end;) {
      const count = Math.min(perTable - first % perTable, Math.ceil(end / clusterBytes) - first);
      const at = this.tables[Math.floor(first / perTable)];
      const entries = at
        ? viewOf(await this.read(count * ENTRY_BYTES, at + first % perTable * ENTRY_BYTES))
        : undefined;
      if (entries && entries.byteLength < count * ENTRY_BYTES) throw unreadable();
      for (let index = 0; entries && index < count; index++) {
        const high = entries.getUint32(index * ENTRY_BYTES);
        const low = entries.getUint32(index * ENTRY_BYTES + 4);
        if (high === 0 && low === 0) continue;
        const isZero = !(high & COMPRESSED_HIGH) && (low & 1) === 1;
        const offset = (first + index) * clusterBytes;
        const last = runs[runs.length - 1];
        if (last?.isZero === isZero && last.offset + last.length === offset) last.length += clusterBytes;
        else runs.push({ offset, length: clusterBytes, isZero });
      }
      first += count;
    }
    return runs;
  }

  /** How much of the disk one L2 table covers. */
  get tableSpanBytes(): number {
    return this.clusterBytes / this.#entryBytes * this.clusterBytes;
  }

  /** The space that a first write takes at least. */
  get allocationBytes(): number {
    return this.hasSubclusters ? this.clusterBytes / SUBCLUSTERS : this.clusterBytes;
  }

  get #entryBytes(): number {
    return this.hasSubclusters ? 2 * ENTRY_BYTES : ENTRY_BYTES;
  }

  /**
   * The parts of the disk whose data can be overwritten in place, in order, from the L2 tables that overlap
   * a range. It also knows subclusters ("Extended L2 Entries").
   */
  async storedRanges(range: Range): Promise<readonly Range[]> {
    const { clusterBytes, tableSpanBytes, allocationBytes } = this;
    const ranges: { offset: number; length: number }[] = [];
    for (
      let table = Math.floor(range.offset / tableSpanBytes);
      table * tableSpanBytes < endOf(range);
      table++
    ) {
      const at = this.tables[table];
      if (!at) continue;
      const entries = viewOf(await this.read(clusterBytes, at));
      if (entries.byteLength < clusterBytes) throw unreadable();
      for (let position = 0; position < clusterBytes; position += this.#entryBytes) {
        const high = entries.getUint32(position);
        const low = entries.getUint32(position + 4);
        if (high === 0 && low === 0 || high & COMPRESSED_HIGH || low & 1) continue;
        let offset = table * tableSpanBytes + position / this.#entryBytes * clusterBytes;
        let parts = this.hasSubclusters ? entries.getUint32(position + 12) : 1;
        for (; parts !== 0; parts >>>= 1, offset += allocationBytes) {
          if (!(parts & 1)) continue;
          const last = ranges.at(-1);
          if (last && endOf(last) === offset) last.length += allocationBytes;
          else ranges.push({ offset, length: allocationBytes });
        }
      }
    }
    return ranges;
  }

  /** Puts what the file has into the bytes of a disk that begin at `start`. */
  async readInto(bytes: Uint8Array, start: number, aheadBytes: number = READ_AHEAD_BYTES): Promise<void> {
    const readAhead = readingAhead(this.read, aheadBytes);
    for (const { offset, length, at, compressedBytes } of await this.runs(start, start + bytes.length)) {
      const part = bytes.subarray(offset - start, offset - start + length);
      if (at === undefined) {
        part.fill(0);
        continue;
      }
      if (compressedBytes !== undefined) {
        const { decompressFrame } = await import("./formats/zstd_frame.ts");
        const cluster = decompressFrame(await readAhead(compressedBytes, at), this.clusterBytes);
        if (cluster === undefined) throw unreadable();
        const skipped = offset % this.clusterBytes;
        const data = cluster.subarray(skipped, skipped + length);
        part.fill(0, data.length).set(data);
        continue;
      }
      const data = await this.read(length, at);
      // QEMU need not write the end of the last cluster.
      if (length - data.length >= this.clusterBytes) throw unreadable();
      part.fill(0, data.length).set(data);
      release(data);
    }
  }
}

/** Whether {@link Qcow2Reader.allocated} can read the image of another tool that has this header. */
export function hasPlainTables(header: Uint8Array): boolean {
  return viewOf(header).getUint32(4) === 3 && !(viewOf(header).getBigUint64(72) & EXTENDED_L2);
}

function readingAhead(
  read: ReadRange,
  aheadBytes: number,
): (bytes: number, offset: number) => Promise<Uint8Array> {
  let start = 0;
  let data = new Uint8Array();
  return async (bytes, offset) => {
    if (offset < start || offset + bytes > start + data.length) {
      start = offset;
      data = await read(Math.max(bytes, aheadBytes), offset);
    }
    return data.subarray(offset - start, offset - start + bytes);
  };
}

/** Joins a run to the last one if it continues that. */
function add(runs: Run[], run: Run): void {
  const last = runs.at(-1);
  const continues = last !== undefined && !last.compressedBytes && last.offset + last.length === run.offset &&
    run.at === (last.at === undefined ? undefined : last.at + last.length);
  if (continues) runs[runs.length - 1] = { ...last, length: last.length + run.length };
  else runs.push(run);
}

function entriesIn(table: DataView, count: number): readonly bigint[] {
  if (table.byteLength < count * ENTRY_BYTES) throw unreadable();
  return Array.from({ length: count }, (_, index) => table.getBigUint64(index * ENTRY_BYTES));
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function unreadable(): VirtxError {
  return new VirtxError("invalid", msg`the file is damaged, or another tool has rewritten it`);
}
