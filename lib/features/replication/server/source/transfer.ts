// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { awaitedLater } from "../../../../std/background.ts";
import { delay } from "../../../../std/delay.ts";
import { Mutex } from "../../../../std/mutex.ts";
import type * as z from "../../../../wire/zod.ts";
import { nextRequestBytes, REQUEST_MIN_BYTES } from "../../model/line_speed.ts";
import {
  BODY_MAX_BYTES,
  differences,
  inBatches,
  type Piece,
  piecesOf,
  takePiece,
} from "../../model/pieces.ts";
import { isAllZero } from "../../../../model/storage/disk_ranges.ts";
import type { StateDigests } from "../../model/points.ts";
import { Digests, Done, Extents } from "../../schema/protocol.ts";
import type { OpenImage } from "../../../../storage/nbd/images.ts";
import { compressChunk } from "../remotes/compression.ts";
import type { Link, Payload } from "../remotes/link.ts";
import { Throttle } from "../../../../peers/throttle.ts";
import { sha256 } from "../../../../std/sha256.ts";
import type { DiskChanges } from "./capture.ts";
import type { SourceState } from "./disks.ts";
import { payloadOf, RequestBody } from "./request_body.ts";

/** So many batches are read, on the line or being written at a time. Each has its own buffer. */
const BATCHES_IN_FLIGHT = 3;
/** While requests are smaller, one at a time fills the line, and more would only crowd it. */
const PARALLEL_BYTES = 2 << 20;

export interface TransferOptions {
  readonly link: Link;
  readonly session: string;
  /** MiB/s before compression, or 0. */
  readonly bandwidth: number;
  readonly signal: AbortSignal;
  /** Gets how far a disk is, in bytes. */
  readonly onProgress: (done: number, total: number) => void;
  /** Gets the bytes of each batch that the remote has written. */
  readonly onWritten: (bytes: number) => void;
}

export type Readable = Pick<OpenImage, "bytes" | "read">;

/** The request that takes the data, and the disk with which that is compared. */
interface Destination {
  readonly step: string;
  readonly disk?: string;
}

/** The requests of one session. */
export class Transfer {
  /** The bytes of all request bodies before compression, and of the digests that came back. */
  sent: number = 0;
  readonly #o: TransferOptions;
  readonly #throttle = new Throttle();
  readonly #slowLine = new Mutex();
  #requestBytes = REQUEST_MIN_BYTES;
  /** Whether the last batch left next to nothing to send, as in a comparison of equal disks. */
  #isDiskBound = false;
  /** The first upload that fails ends the session, so the errors of the others say nothing. */
  #failure: unknown;

  constructor(options: TransferOptions) {
    this.#o = options;
  }

  async call<Answer extends z.ZodType>(
    step: string,
    content: object,
    schema: Answer,
  ): Promise<z.output<Answer>> {
    const { link, session, signal } = this.#o;
    await this.#pace(JSON.stringify(content).length);
    return await link.call(`/sessions/${session}/${step}`, content, schema, { signal });
  }

  async sendDisk({ key, image, pieces = this.differences(key, image) }: DiskChanges): Promise<void> {
    await this.#send({ step: `data?disk=${key}`, disk: key }, image, pieces);
  }

  /** Sends the memory of a suspended guest, once the session has its point. */
  async sendMemory(memory: Readable): Promise<void> {
    const { bytes } = memory;
    await this.call("memory", { bytes }, Done);
    const chunks = ReadableStream.from(piecesOf({ offset: 0, length: bytes }, "fill"));
    await this.#send({ step: "memory-data" }, memory, chunks);
  }

  async #send(to: Destination, image: Readable, chunks: AsyncIterable<Piece>): Promise<void> {
    const pending: Promise<Uint8Array>[] = [];
    try {
      for await (const batch of inBatches(chunks)) {
        this.#o.signal.throwIfAborted();
        const reused = pending.length === BATCHES_IN_FLIGHT ? await pending.shift() : undefined;
        const buffer = reused ?? new Uint8Array(BODY_MAX_BYTES);
        pending.push(awaitedLater(this.#sendBatch(to, image, batch, buffer).then(() => buffer)));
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
      if (!stored.includes(digest)) {
        const chunks = this.#o.link.compresses ? [compressChunk(content)] : [];
        await this.#upload(`state?part=${part}`, payloadOf(content, chunks));
      }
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

  async #sendBatch(
    { step, disk }: Destination,
    image: Readable,
    batch: readonly Piece[],
    buffer: Uint8Array,
  ): Promise<void> {
    const compared = batch.filter(({ action }) => action === "compare");
    const ranges = compared.map(({ offset, length }) => ({ offset, length }));
    const { items = [] } = ranges.length > 0 ? await this.call("digests", { disk, ranges }, Digests) : {};
    this.sent += items.join().length;
    const digests = new Map(compared.map((piece, index) => [piece, items[index]]));
    const { link, signal, onWritten } = this.#o;
    const rest = [...batch];
    for (let isFirst = true; rest.length > 0; isFirst = false) {
      const isSlow = this.#requestBytes < PARALLEL_BYTES && !this.#isDiskBound;
      using _turn = isSlow ? await this.#slowLine.lock({ signal }) : undefined;
      if (this.#failure) throw this.#failure;
      const wantedBytes = Math.min(this.#requestBytes, link.burstBytes);
      const body = new RequestBody(buffer, link.compresses);
      while (!body.isFull(wantedBytes)) {
        const piece = takePiece(rest, wantedBytes);
        if (piece === undefined) break;
        const data = body.room(piece.action === "zero" ? 0 : piece.length);
        if (data.length > 0) await image.read(data, piece.offset);
        const isZero = isAllZero(data);
        const isThere = piece.action === "fill"
          ? isZero
          : digests.has(piece) && digests.get(piece) === sha256(data);
        if (!isThere) body.add(piece, isZero);
      }
      const payload = body.finish();
      this.#isDiskBound = isFirst && payload.content.length < Math.min(wantedBytes, REQUEST_MIN_BYTES);
      if (payload.originalBytes === 0) return;
      await this.#upload(step, payload);
      onWritten(payload.originalBytes);
    }
  }

  async #upload(step: string, payload: Payload): Promise<void> {
    const { link, session, signal } = this.#o;
    await this.#pace(payload.originalBytes);
    try {
      const delivery = await link.upload(`/sessions/${session}/${step}`, payload, signal);
      this.#requestBytes = nextRequestBytes(this.#requestBytes, delivery);
    } catch (error) {
      throw this.#failure ??= error;
    }
  }

  async #pace(bytes: number): Promise<void> {
    const { bandwidth, signal } = this.#o;
    this.sent += bytes;
    if (bandwidth === 0) return;
    this.#throttle.charge(bytes, 8 * bandwidth * 2 ** 20);
    if (this.#throttle.debtMs > 0) await delay(this.#throttle.debtMs, signal);
  }
}
