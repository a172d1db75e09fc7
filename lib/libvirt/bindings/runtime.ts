// SPDX-License-Identifier: GPL-2.0-or-later
import type { LibvirtReason } from "../../model/error.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { Mutex } from "../../std/mutex.ts";
import { readError } from "./error.ts";
import { EventLoop } from "./event_loop.ts";
import { type Libvirt, type LibvirtLibrary, loadLibvirt } from "./ffi.ts";

/**
 * Silences libvirt's own log, unless somebody has configured it. With its first warning, it would write to
 * standard error, between the lines of virtxd's log.
 */
function keepLogQuiet(): void {
  if (Deno.env.has("LIBVIRT_DEBUG") || Deno.env.has("LIBVIRT_LOG_OUTPUTS")) return;
  Deno.env.set("LIBVIRT_LOG_OUTPUTS", "4:file:/dev/null");
}

/**
 * What all connections of this process share: the library, its event loop, and the handler for errors that
 * belong to no connection. There can only be one at a time, because libvirt has one event loop and one error
 * handler per process.
 *
 * libvirt's default handler prints every error to stderr; this one prints nothing. Errors of an open
 * connection are read from the connection itself. If opening fails, there is no connection, and the error is
 * lost with the thread that ran the call. Therefore the global handler catches it, which libvirt calls within
 * the failing call. The handler does not know which call failed, so connections are opened one at a time.
 */
export class Runtime implements AsyncDisposable {
  static #isInUse = false;
  readonly libvirt: Libvirt;
  readonly loop: EventLoop;
  readonly log: Logger;
  readonly #library: LibvirtLibrary;
  readonly #opening = new Mutex();
  readonly #onError: Deno.UnsafeCallback<{ parameters: ["pointer", "pointer"]; result: "void" }>;
  #lastError: LibvirtReason | undefined;

  /** @throws VirtxError `unavailable` if the library cannot be loaded. */
  constructor(log: Logger) {
    // Otherwise events of the first one's connections would end the process.
    if (Runtime.#isInUse) throw new TypeError("libvirt is in use by another part of this process");
    this.log = log;
    keepLogQuiet();
    this.#library = loadLibvirt();
    Runtime.#isInUse = true;
    this.libvirt = this.#library.symbols;
    this.#onError = Deno.UnsafeCallback.threadSafe(
      { parameters: ["pointer", "pointer"], result: "void" },
      (_userData, error) => {
        if (error !== null) this.#lastError = readError(error);
      },
    );
    this.libvirt.virSetErrorFunc(null, this.#onError.pointer);
    this.loop = new EventLoop(this.libvirt);
  }

  /** Runs one virConnectOpen at a time. Returns its pointer, or the reason for its failure. */
  async openExclusively(
    open: (libvirt: Libvirt) => Promise<Deno.PointerValue>,
  ): Promise<Deno.PointerObject | LibvirtReason> {
    using _turn = await this.#opening.lock();
    this.#lastError = undefined;
    const pointer = await open(this.libvirt);
    if (pointer === null) {
      return this.#lastError ?? { code: 0, domain: 0, level: 0, message: "libvirt gave no reason" };
    }
    // NULL would restore libvirt's default, which prints errors
    this.libvirt.virConnSetErrorFunc(pointer, null, this.libvirt.ignoreError);
    return pointer;
  }

  /** All connections must be closed before, and all calls finished. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.loop[Symbol.asyncDispose]();
    this.libvirt.virSetErrorFunc(null, this.libvirt.ignoreError);
    this.#onError.close();
    this.#library.close();
    Runtime.#isInUse = false;
  }
}
