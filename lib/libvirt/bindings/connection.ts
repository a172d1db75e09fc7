// SPDX-License-Identifier: GPL-2.0-or-later
import type { VirtxError } from "../../model/error.ts";
import { Mutex } from "../../std/mutex.ts";
import { isClosedSocket, libvirtAway, libvirtFailure, takeConnectionError } from "./error.ts";
import type { Libvirt } from "./ffi.ts";
import { cString } from "./memory.ts";
import type { Runtime } from "./runtime.ts";

/**
 * A daemon that answers no probe for KEEPALIVE_S × KEEPALIVE_COUNT seconds counts as gone
 * (virConnectSetKeepAlive).
 */
const KEEPALIVE_S = 3, KEEPALIVE_COUNT = 4;

/** The results with which C functions report a failure: a negative number or NULL. */
const isNegative = (result: number) => result < 0;
const isNull = (result: Deno.PointerValue) => result === null;

/**
 * One connection to libvirt (virConnectPtr). Calls run one at a time, and the lock is held until the call's
 * error is copied. So each caller gets its own error.
 */
export class Connection implements AsyncDisposable {
  readonly libvirt: Libvirt;
  /** A handle that is kept for the next task, and released at the close. */
  recent: Disposable | undefined;
  readonly #runtime: Runtime;
  readonly #pointer: Deno.PointerObject;
  readonly #lock: Mutex;
  /** Whether there are other references to it. */
  readonly #shared: boolean;
  #retired: VirtxError | undefined;
  #isStale = false;

  private constructor(runtime: Runtime, pointer: Deno.PointerObject, lock: Mutex, shared: boolean) {
    this.libvirt = runtime.libvirt;
    this.#runtime = runtime;
    this.#pointer = pointer;
    this.#lock = lock;
    this.#shared = shared;
  }

  /**
   * Opens a connection (virConnectOpen), with keepalive if the driver supports it.
   *
   * @throws VirtxError `unavailable` with libvirt's reason
   */
  static async open(runtime: Runtime, uri: string): Promise<Connection> {
    const name = cString(uri);
    const opened = await runtime.openExclusively((libvirt) => libvirt.virConnectOpen(name));
    if ("code" in opened) {
      throw libvirtAway(`Cannot connect to libvirt at ${uri}: ${opened.message}`, opened);
    }
    return await Connection.of(runtime, opened);
  }

  /** Wraps a connection that is already open, and enables keepalive if the driver supports it. */
  static async of(runtime: Runtime, opened: Deno.PointerObject): Promise<Connection> {
    // Drivers without a socket (test) refuse this and do not need it
    await runtime.libvirt.virConnectSetKeepAlive(opened, KEEPALIVE_S, KEEPALIVE_COUNT);
    runtime.libvirt.virConnResetLastError(opened);
    return new Connection(runtime, opened, new Mutex(), false);
  }

  /** Another reference to the same libvirt connection (virConnectRef). */
  share(): Connection {
    this.libvirt.virConnectRef(this.#pointer);
    return new Connection(this.#runtime, this.#pointer, this.#lock, true);
  }

  /** False once the connection is lost or retired. It can then only be closed. */
  get usable(): boolean {
    return this.#retired === undefined;
  }

  /**
   * Whether it has lost one of libvirt's modular daemons. virtqemud opens a connection to virtnetworkd and
   * the others for each client, and never reopens it. So after a restart of theirs, only a new client helps.
   */
  get isStale(): boolean {
    return this.#isStale;
  }

  /** @throws the error that was passed to {@link retire}, if any */
  check(): void {
    if (this.#retired !== undefined) throw this.#retired;
  }

  /** Whether this is the connection that libvirt passed to a callback. */
  is(pointer: Deno.PointerValue): boolean {
    return Deno.UnsafePointer.equals(pointer, this.#pointer);
  }

  /** Stops the use of the connection: the current call continues, later ones throw this error. */
  retire(why: VirtxError): void {
    this.#retired ??= why;
  }

  /**
   * Calls a function that returns an int, which is negative on failure.
   *
   * @throws VirtxError with libvirt's message and reason
   */
  int(call: (connection: Deno.PointerObject) => Promise<number>): Promise<number> {
    return this.#call(call, isNegative);
  }

  /**
   * Calls a function that returns a pointer, which is NULL on failure.
   *
   * @throws VirtxError with libvirt's message and reason
   */
  async pointer(
    call: (connection: Deno.PointerObject) => Promise<Deno.PointerValue>,
  ): Promise<Deno.PointerObject> {
    const pointer = await this.#call(call, isNull);
    if (pointer === null) throw new TypeError("A NULL result passed for success");
    return pointer;
  }

  /**
   * Calls a function whose failure does not matter, such as cleaning up. It also works on a retired
   * connection.
   */
  async attempt(call: (connection: Deno.PointerObject) => Promise<number>): Promise<number> {
    using _turn = await this.#lock.lock();
    const result = await call(this.#pointer);
    this.libvirt.virConnResetLastError(this.#pointer);
    return result;
  }

  /**
   * Closes the connection after the current call (virConnectClose). Returns the number of remaining
   * references. Those of {@link share} are expected; any others are a leak, which is logged.
   */
  async close(): Promise<number> {
    this.retire(libvirtAway("The connection to libvirt is closed"));
    const references = await this.#lock.run(() => {
      this.recent?.[Symbol.dispose]();
      this.recent = undefined;
      return this.libvirt.virConnectClose(this.#pointer);
    });
    if (references > 0 && !this.#shared) this.#runtime.log.error("libvirt references leaked", { references });
    return references;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #call<R>(
    call: (connection: Deno.PointerObject) => Promise<R>,
    failed: (result: R) => boolean,
  ): Promise<R> {
    using _turn = await this.#lock.lock();
    this.check();
    const result = await call(this.#pointer);
    if (!failed(result)) return result;
    const reason = takeConnectionError(this.libvirt, this.#pointer);
    if (await this.libvirt.virConnectIsAlive(this.#pointer) === 1) {
      if (isClosedSocket(reason)) this.#isStale = true;
      throw libvirtFailure(reason);
    }
    const lost = libvirtAway(`The connection to libvirt is lost: ${reason.message}`, reason);
    this.retire(lost);
    throw lost;
  }
}
