// SPDX-License-Identifier: GPL-2.0-or-later
import type { Connection } from "./connection.ts";
import { StreamEvent, StreamFlag } from "./constants.ts";
import type { EventLoop } from "./event_loop.ts";

// void (*)(virStreamPtr stream, int events, void *opaque)
const EVENT = { parameters: ["pointer", "i32", "pointer"], result: "void" } as const;
const ALL_EVENTS = StreamEvent.readable | StreamEvent.error | StreamEvent.hangup;

/** The result of virStreamRecv if no data has arrived. */
const WOULD_BLOCK = -2;
/**
 * The size of the receive buffer. A message carries at most VIR_NET_MESSAGE_LEGACY_PAYLOAD_MAX, a little less
 * than four times as much.
 */
const RECEIVE_BYTES = 64 * 1024;

/**
 * The C function that libvirt calls when data has arrived on a stream. All streams share it, and it outlives
 * them, because a callback must not be closed while libvirt may still call it.
 */
export class StreamEvents implements Disposable {
  readonly #handlers = new Map<bigint, () => void>();
  readonly #callback = Deno.UnsafeCallback.threadSafe(
    EVENT,
    // The stream may have been closed since libvirt made the call.
    (stream) => this.#handlers.get(Deno.UnsafePointer.value(stream))?.(),
  );

  get pointer(): Deno.PointerObject {
    return this.#callback.pointer;
  }

  /** Sets the handler of a stream's events, which runs within libvirt's callback. Undefined removes it. */
  handle(stream: Deno.PointerObject, handler: (() => void) | undefined): void {
    const address = Deno.UnsafePointer.value(stream);
    if (handler === undefined) this.#handlers.delete(address);
    else this.#handlers.set(address, handler);
  }

  /** All streams must be closed before, and libvirt's loop must have turned since. */
  [Symbol.dispose](): void {
    this.#callback.close();
  }
}

/** Dependencies of {@link Stream}s. */
export interface StreamSupport {
  readonly loop: EventLoop;
  readonly events: StreamEvents;
}

/**
 * A stream of bytes to and from libvirt (virStreamPtr, VIR_STREAM_NONBLOCK), on its own connection.
 *
 * Receiving needs no thread and does not wait: libvirt's client library reads the socket in its event loop
 * and stores the data. virStreamRecv only copies it, so it can run on the main thread. Measured with a guest
 * that prints 1 MB as fast as it can, this takes two thirds of the CPU time of virStreamRecv on other
 * threads, whether they are started for each event or block for each stream, and is a quarter faster. libvirt
 * stores data without a limit, so it must be read.
 *
 * Sending may have to wait for libvirtd. If a guest does not read its input, libvirtd stops reading the
 * connection after five messages, including keepalive.
 */
export class Stream implements AsyncDisposable {
  readonly pointer: Deno.PointerObject;
  readonly #connection: Connection;
  readonly #support: StreamSupport;
  readonly #buffer = new Uint8Array(RECEIVE_BYTES);
  #watched = false;

  private constructor(connection: Connection, support: StreamSupport, pointer: Deno.PointerObject) {
    this.#connection = connection;
    this.#support = support;
    this.pointer = pointer;
  }

  /** virStreamNew. @throws VirtxError with libvirt's reason */
  static async create(connection: Connection, support: StreamSupport): Promise<Stream> {
    const { libvirt } = connection;
    const pointer = await connection.pointer((c) =>
      Promise.resolve(libvirt.virStreamNew(c, StreamFlag.nonblock))
    );
    return new Stream(connection, support, pointer);
  }

  /**
   * virStreamEventAddCallback: calls the handler, within libvirt's callback, as long as there is data to
   * receive.
   *
   * @throws VirtxError with libvirt's reason
   */
  async watch(handler: () => void): Promise<void> {
    const { events } = this.#support;
    const { libvirt } = this.#connection;
    events.handle(this.pointer, handler);
    this.#watched = true;
    await this.#connection.int(() =>
      Promise.resolve(
        libvirt.virStreamEventAddCallback(this.pointer, ALL_EVENTS, events.pointer, null, null),
      )
    );
  }

  /** virStreamEventUpdateCallback: switches the calls of the handler on or off. */
  listen(on: boolean): void {
    this.#connection.libvirt.virStreamEventUpdateCallback(this.pointer, on ? ALL_EVENTS : 0);
  }

  /**
   * virStreamRecv: returns the data that has arrived, or undefined if there is none. "end" or "failure" if
   * the stream has ended.
   */
  receive(): Uint8Array<ArrayBuffer> | "end" | "failure" | undefined {
    const count = this.#connection.libvirt.virStreamRecv(
      this.pointer,
      this.#buffer,
      BigInt(this.#buffer.length),
    );
    if (count > 0) return this.#buffer.slice(0, count);
    if (count === 0) return "end";
    return count === WOULD_BLOCK ? undefined : "failure";
  }

  /** Returns why receiving failed: a VirtxError with libvirt's reason. */
  async failure(): Promise<unknown> {
    try {
      return await this.#connection.int(() => Promise.resolve(-1)); // its error is still there
    } catch (error) {
      return error;
    }
  }

  /**
   * virStreamSend, repeated until everything is sent. Only one call at a time.
   *
   * @throws VirtxError with libvirt's reason, or `unavailable` if libvirt is gone
   */
  async send(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    for (let rest = bytes; rest.length > 0;) {
      const sent = await this.#connection.int(() =>
        this.#connection.libvirt.virStreamSend(this.pointer, rest, BigInt(rest.length))
      );
      rest = rest.subarray(sent);
    }
  }

  /**
   * Ends the stream after the current {@link send} (virStreamAbort, which is harmless if it has ended
   * already).
   */
  async [Symbol.asyncDispose](): Promise<void> {
    const { libvirt } = this.#connection;
    const { events, loop } = this.#support;
    if (this.#watched) libvirt.virStreamEventRemoveCallback(this.pointer);
    await this.#connection.attempt(() => libvirt.virStreamAbort(this.pointer));
    // libvirt frees the callback, with its reference to the stream, in the next turn of its loop.
    await loop.turn();
    events.handle(this.pointer, undefined);
    libvirt.virStreamFree(this.pointer);
  }
}
