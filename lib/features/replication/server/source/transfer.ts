// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { awaitedLater } from "../../../../std/background.ts";
import { delay } from "../../../../std/delay.ts";
import type * as z from "../../../../wire/zod.ts";
import {
  BODY_MAX_BYTES,
  differences,
  HEADER_BYTES,
  inBatches,
  isAllZero,
  type Piece,
  writeHeader,
} from "../../model/pieces.ts";
import type { StateDigests } from "../../model/points.ts";
import { Digests, Done, Extents } from "../../schema/protocol.ts";
import type { OpenImage } from "../nbd/images.ts";
import type { Link } from "../remotes/link.ts";
import { sha256 } from "../../../../std/sha256.ts";
import type { DiskChanges } from "./capture.ts";
import type { SourceState } from "./disks.ts";

/** So many batches are read, on the line or being written at a time. Each has its own buffer. */
const BATCHES_IN_FLIGHT = 3;
/** A limited transfer may catch up on so much time that it has spent waiting. */
const BURST_MS = 1_000;

export interface TransferOptions {
  readonly link: Link;
  readonly session: string;
  /** MiB/s, or 0. */
  readonly bandwidth: number;
  readonly signal: AbortSignal;
  /** Gets how far a disk is, in bytes. */
  readonly onProgress: (done: number, total: number) => void;
  /** Gets the bytes of each batch that the remote has written. */
  readonly onWritten: (bytes: number) => void;
}

/** The requests of one session. */
export class Transfer {
  /** The bytes of all request bodies, and of the digests that came back. */
  sent: number = 0;
  readonly #o: TransferOptions;
  /** When the bandwidth allows the next request, on the monotonic clock. */
  #dueAt = performance.now();

  constructor(options: TransferOptions) {
    this.#o = options;
  }

  async call<Answer extends z.ZodType>(
    step: string,
    content: object,
    schema: Answer,
  ): Promise<z.output<Answer>> {
    const { link, session, signal } = this.#o;
    await this.#pace(content instanceof Uint8Array ? content.length : JSON.stringify(content).length);
    return await link.call(`/sessions/${session}/${step}`, content, schema, { signal });
  }

  async sendDisk({ key, image, pieces = this.differences(key, image) }: DiskChanges): Promise<void> {
    const pending: Promise<Uint8Array>[] = [];
    try {
      for await (const batch of inBatches(pieces)) {
        this.#o.signal.throwIfAborted();
        const reused = pending.length === BATCHES_IN_FLIGHT ? await pending.shift() : undefined;
        const buffer = reused ?? new Uint8Array(BODY_MAX_BYTES);
        pending.push(awaitedLater(this.#sendBatch(key, image, batch, buffer).then(() => buffer)));
        this.#o.onProgress(batch[0]?.offset ?? 0, image.bytes);
      }
      await Promise.all(pending);
    } finally {
      await Promise.allSettled(pending);
    }
  }

  /** Sends the parts that the replica lacks. @param stored the digests of those that it has */
  async sendState(state: SourceState, stored: readonly string[]): Promise<StateDigests> {
    const digests = { xml: "" };
    for (const [part, content] of state) {
      const digest = sha256(content);
      if (!stored.includes(digest)) await this.call(`state?part=${part}`, content, Done);
      Object.assign(digests, { [part]: digest });
    }
    return digests;
  }

  /** Neither side reads the holes of a disk. */
  async *differences(disk: string, image: OpenImage, start: number = 0): AsyncGenerator<Piece> {
    for (let offset = start; offset < image.bytes;) {
      const { items, end } = await this.call("extents", { disk, offset }, Extents);
      const isSound = end > offset && end <= image.bytes &&
        items.every((item) => item.offset >= offset && item.offset + item.length <= end);
      if (!isSound) throw new VirtxError("conflict", "the remote reports extents that do not fit the disk");
      this.sent += JSON.stringify(items).length;
      yield* differences(await image.data({ offset, length: end - offset }), items);
      offset = end;
    }
  }

  async #sendBatch(disk: string, image: OpenImage, batch: readonly Piece[], body: Uint8Array): Promise<void> {
    const compared = batch.filter(({ action }) => action === "compare");
    const ranges = compared.map(({ offset, length }) => ({ offset, length }));
    const { items = [] } = ranges.length > 0 ? await this.call("digests", { disk, ranges }, Digests) : {};
    this.sent += items.join().length;
    const digests = new Map(compared.map((piece, index) => [piece, items[index]]));
    let length = 0;
    for (const piece of batch) {
      const start = length + HEADER_BYTES;
      const data = body.subarray(start, piece.action === "zero" ? start : start + piece.length);
      if (data.length > 0) await image.read(data, piece.offset);
      const isZero = isAllZero(data);
      if (piece.action === "fill" ? isZero : digests.has(piece) && digests.get(piece) === sha256(data)) {
        continue;
      }
      writeHeader(body, length, piece, isZero);
      length = isZero ? start : start + data.length;
    }
    if (length === 0) return;
    await this.call(`data?disk=${disk}`, body.subarray(0, length), Done);
    this.#o.onWritten(length);
  }

  async #pace(bytes: number): Promise<void> {
    const { bandwidth, signal } = this.#o;
    this.sent += bytes;
    if (bandwidth === 0) return;
    const now = performance.now();
    this.#dueAt = Math.max(this.#dueAt, now - BURST_MS) + 1_000 * bytes / (bandwidth * 2 ** 20);
    if (this.#dueAt > now) await delay(this.#dueAt - now, signal);
  }
}
