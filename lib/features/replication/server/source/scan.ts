// SPDX-License-Identifier: GPL-2.0-or-later
/** Compares a disk with its replica by hashes, and writes to neither. */
import { awaitedLater } from "../../../../std/background.ts";
import { sha256 } from "../../../../std/sha256.ts";
import { BLOCK_BYTES, type Range } from "../../../../model/storage/disk_ranges.ts";
import { inBatches, type Piece, piecesOf } from "../../model/pieces.ts";
import { Digests } from "../../schema/protocol.ts";
import type { OpenImage } from "../../../../storage/nbd/images.ts";
import type { Transfer } from "./transfer.ts";

/** The granularity of QEMU's bitmaps. With a coarser one, a write would excuse the damage beside it. */
const CLUSTER_BYTES = 65_536;
/** A scan ends early at so many mismatches, which bounds its memory. */
const MISMATCHES_MAX = 1 << 18;
const BATCHES_IN_FLIGHT = 3;

/** The clusters in which a disk and its replica differ, until a write of the guest explains them. */
export class Scan {
  /** Up to where the disk was compared. */
  end: number;
  readonly #transfer: Pick<Transfer, "call" | "differences">;
  readonly #key: string;
  readonly #mismatches = new Set<number>();

  constructor(transfer: Pick<Transfer, "call" | "differences">, key: string, start: number) {
    this.#transfer = transfer;
    this.#key = key;
    this.end = start;
  }

  get differingBytes(): number {
    return this.#mismatches.size * CLUSTER_BYTES;
  }

  /** What a repair of them writes, which is whole blocks. */
  get repairBytes(): number {
    const blockOf = (cluster: number): number => Math.floor(cluster * CLUSTER_BYTES / BLOCK_BYTES);
    return new Set(this.#mismatches.values().map(blockOf)).size * BLOCK_BYTES;
  }

  /** Compares at least one batch, and then as long as `mayGoOn` says. It gets the offset. */
  async run(image: OpenImage, mayGoOn: (offset: number) => boolean): Promise<void> {
    const pending: Promise<void>[] = [];
    let end = image.bytes;
    try {
      for await (const batch of inBatches(this.#blocks(image))) {
        const offset = batch[0]?.offset ?? end;
        if (pending.length > 0 && (!mayGoOn(offset) || this.#mismatches.size >= MISMATCHES_MAX)) {
          end = offset;
          break;
        }
        if (pending.length === BATCHES_IN_FLIGHT) await pending.shift();
        pending.push(awaitedLater(this.#compare(image, batch)));
      }
      await Promise.all(pending);
      this.end = end;
    } finally {
      await Promise.allSettled(pending);
    }
  }

  /** Passes on what a bitmap marks. The replica is expected to differ there. */
  async *excusing(pieces: AsyncIterable<Piece>): AsyncGenerator<Piece> {
    for await (const piece of pieces) {
      const end = this.#mismatches.size > 0 ? (piece.offset + piece.length) / CLUSTER_BYTES : 0;
      for (let cluster = Math.floor(piece.offset / CLUSTER_BYTES); cluster < end; cluster++) {
        this.#mismatches.delete(cluster);
      }
      yield piece;
    }
  }

  /** Those in which either side has data. */
  async *#blocks(image: OpenImage): AsyncGenerator<Piece> {
    for await (const piece of this.#transfer.differences(this.#key, image, this.end)) {
      yield* piecesOf(piece, "compare");
    }
  }

  async #compare(image: OpenImage, batch: readonly Range[]): Promise<void> {
    const blocks = await this.#unequal(image, batch.map(({ offset, length }) => ({ offset, length })));
    if (blocks.length === 0) return;
    for (const { offset } of await this.#unequal(image, blocks.flatMap(clustersOf))) {
      this.#mismatches.add(Math.floor(offset / CLUSTER_BYTES));
    }
  }

  async #unequal(image: OpenImage, ranges: readonly Range[]): Promise<readonly Range[]> {
    const { items } = await this.#transfer.call("digests", { disk: this.#key, ranges }, Digests);
    const buffer = new Uint8Array(BLOCK_BYTES);
    const unequal: Range[] = [];
    for (const [index, range] of ranges.entries()) {
      const data = buffer.subarray(0, range.length);
      await image.read(data, range.offset);
      if (sha256(data) !== items[index]) unequal.push(range);
    }
    return unequal;
  }
}

function clustersOf({ offset, length }: Range): Range[] {
  return Array.from({ length: Math.ceil(length / CLUSTER_BYTES) }, (_, index) => ({
    offset: offset + index * CLUSTER_BYTES,
    length: Math.min(CLUSTER_BYTES, length - index * CLUSTER_BYTES),
  }));
}
