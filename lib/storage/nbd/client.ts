// SPDX-License-Identifier: GPL-2.0-or-later
/** The part of the NBD protocol that qemu-nbd needs (NetworkBlockDevice/nbd, doc/proto.md). */
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { concatBytes, writeAll } from "../../std/bytes.ts";
import { Mutex } from "../../std/mutex.ts";
import type { Range } from "../../model/storage/disk_ranges.ts";

const OPTION_MAGIC = 0x49484156454f5054n;
const REQUEST_MAGIC = 0x25609513;
const SIMPLE_REPLY_MAGIC = 0x67446698;
const FIXED_NEWSTYLE_NO_ZEROES = 3;

const OPTION = { go: 7, structuredReply: 8, setMetaContext: 10 } as const;
const OPTION_REPLY = { ack: 1, info: 3, metaContext: 4, error: 2 ** 31 } as const;
const COMMAND = { read: 0, write: 1, flush: 3, writeZeroes: 6, blockStatus: 7 } as const;
const CHUNK = { data: 1, hole: 2, blockStatus: 5, error: 2 ** 15 } as const;
const LAST_CHUNK = 1;
const ENOSPC = 28;

/** How much one request for the block status covers at most. */
const STATUS_BYTES = 1 << 30;
/** Even a flush of much data takes less, unless the storage hangs. */
const ANSWER_MS = 600_000;

/** Handles the payload of a chunk, which it must read completely. */
type ChunkReader = (type: number, length: number) => Promise<void>;

/** One connection, with one request at a time. Failures are VirtxErrors. */
export class NbdClient implements Disposable {
  readonly #connection: Deno.Conn;
  readonly #lock = new Mutex();
  readonly #contexts = new Map<string, number>();
  #bytes = 0;
  #isClosed = false;

  constructor(connection: Deno.Conn) {
    this.#connection = connection;
  }

  /** The size of the disk. */
  get bytes(): number {
    return this.#bytes;
  }

  [Symbol.dispose](): void {
    if (!this.#isClosed) this.#connection.close();
    this.#isClosed = true;
  }

  /** @param contexts for {@link marked}, such as base:allocation */
  async negotiate(contexts: readonly string[]): Promise<void> {
    await this.#exchange(async () => {
      await this.#receive(18);
      await writeAll(this.#connection, uint32(FIXED_NEWSTYLE_NO_ZEROES));
      await this.#option(OPTION.structuredReply, []);
      const queries = contexts.map((name) => new TextEncoder().encode(name))
        .flatMap((name) => [uint32(name.length), name]);
      await this.#option(OPTION.setMetaContext, [uint32(0), uint32(contexts.length), ...queries]);
      await this.#option(OPTION.go, [uint32(0), new Uint8Array(2)]);
    });
  }

  async read(into: Uint8Array, offset: number): Promise<void> {
    await this.#request(COMMAND.read, { offset, length: into.length }, undefined, async (type, length) => {
      const start = Number((await this.#receive(8)).getBigUint64(0)) - offset;
      if (type === CHUNK.data) await this.#receiveInto(into.subarray(start, start + length - 8));
      else into.fill(0, start, start + (await this.#receive(4)).getUint32(0));
    });
  }

  /** Writes data, or zeros. */
  async write(range: Range, data: Uint8Array | undefined): Promise<void> {
    await this.#request(data ? COMMAND.write : COMMAND.writeZeroes, range, data);
  }

  async flush(): Promise<void> {
    await this.#request(COMMAND.flush, { offset: 0, length: 0 });
  }

  /** The parts of a range whose flags in a context are wanted, in order. */
  async *marked(context: string, range: Range, isWanted: (flags: number) => boolean): AsyncGenerator<Range> {
    const end = range.offset + range.length;
    for (let offset = range.offset; offset < end;) {
      let status: DataView | undefined;
      const asked = { offset, length: Math.min(STATUS_BYTES, end - offset) };
      await this.#request(COMMAND.blockStatus, asked, undefined, async (_type, length) => {
        const payload = await this.#receive(length);
        if (payload.getUint32(0) === this.#contexts.get(context)) status = payload;
      });
      if (status === undefined) {
        throw new VirtxError("storage", msg`qemu-nbd does not report ${safe(context)}`);
      }
      for (let at = 4; at < status.byteLength && offset < end; at += 8) {
        const length = Math.min(status.getUint32(at), end - offset);
        if (isWanted(status.getUint32(at + 4))) yield { offset, length };
        offset += length;
      }
    }
  }

  async #option(option: number, parts: readonly Uint8Array[]): Promise<void> {
    const data = concatBytes(parts);
    const magic = new Uint8Array(8);
    new DataView(magic.buffer).setBigUint64(0, OPTION_MAGIC);
    await writeAll(this.#connection, concatBytes([magic, uint32(option), uint32(data.length), data]));
    for (;;) {
      const header = await this.#receive(20);
      const type = header.getUint32(12);
      const payload = await this.#receive(header.getUint32(16));
      if (type === OPTION_REPLY.ack) return;
      if (type >= OPTION_REPLY.error) throw new VirtxError("storage", msg`qemu-nbd refuses option ${option}`);
      if (type === OPTION_REPLY.metaContext) {
        this.#contexts.set(new TextDecoder().decode(payload.buffer.slice(4)), payload.getUint32(0));
      } else if (type === OPTION_REPLY.info && payload.getUint16(0) === 0) {
        this.#bytes = Number(payload.getBigUint64(2));
      }
    }
  }

  async #request(command: number, range: Range, data?: Uint8Array, readChunk?: ChunkReader): Promise<void> {
    const request = new DataView(new ArrayBuffer(28));
    request.setUint32(0, REQUEST_MAGIC);
    request.setUint16(6, command);
    request.setBigUint64(16, BigInt(range.offset));
    request.setUint32(24, range.length);
    const errno = await this.#exchange(async () => {
      await writeAll(this.#connection, new Uint8Array(request.buffer));
      if (data) await writeAll(this.#connection, data);
      return await this.#reply(readChunk);
    });
    if (errno === ENOSPC) throw new VirtxError("no_space", msg`the pool is full`);
    if (errno !== 0) throw new ImageIoError("storage", `an image cannot be read or written (errno ${errno})`);
  }

  /** Returns the errno of the request, or 0. */
  async #reply(readChunk: ChunkReader | undefined): Promise<number> {
    for (let errno = 0;;) {
      const header = await this.#receive(16);
      if (header.getUint32(0) === SIMPLE_REPLY_MAGIC) return header.getUint32(4);
      const type = header.getUint16(6);
      const length = (await this.#receive(4)).getUint32(0);
      if (type >= CHUNK.error) errno = (await this.#receive(length)).getUint32(0);
      else if (length > 0) await readChunk?.(type, length);
      if (header.getUint16(4) & LAST_CHUNK) return errno;
    }
  }

  /** After a failure the stream is out of step, so the connection ends. */
  async #exchange<T>(talk: () => Promise<T>): Promise<T> {
    using _lock = await this.#lock.lock();
    const timer = setTimeout(() => this[Symbol.dispose](), ANSWER_MS);
    try {
      return await talk();
    } catch (cause) {
      this[Symbol.dispose]();
      if (cause instanceof VirtxError) throw cause;
      throw new VirtxError("storage", msg`qemu-nbd has ended, or does not answer`, { cause });
    } finally {
      clearTimeout(timer);
    }
  }

  async #receive(length: number): Promise<DataView<ArrayBuffer>> {
    const bytes = new Uint8Array(length);
    await this.#receiveInto(bytes);
    return new DataView(bytes.buffer);
  }

  async #receiveInto(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const count = await this.#connection.read(bytes.subarray(at));
      if (count === null) throw new VirtxError("storage", msg`qemu-nbd has ended`);
      at += count;
    }
  }
}

function uint32(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value);
  return bytes;
}

/** qemu-nbd works, but reports an error of the image or of its storage. */
export class ImageIoError extends VirtxError {}
