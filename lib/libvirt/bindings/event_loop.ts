// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libvirt } from "./ffi.ts";

/** Intervals of a libvirt timeout in ms: never, and at every turn. */
const NEVER = -1, AT_ONCE = 0;
/** A whole turn of the loop lies between the first and the last of this many turns. */
const TURNS = 3;

/**
 * Runs libvirt's default event loop (virEventRegisterDefaultImpl) permanently on one thread of Deno's pool.
 * Events, keepalive and the timely detection of a lost connection need it. So it must start before the first
 * connection is opened, and stop after the last one is closed. libvirt has only one such loop per process and
 * cannot remove it.
 *
 * That loop is GLib's default main context, so GLib can run it. virEventRunDefaultImpl would return to the
 * main thread after each turn, and each call to libvirt and each keepalive message takes two or three turns.
 */
export class EventLoop implements AsyncDisposable {
  readonly #libvirt: Libvirt;
  /** libvirt calls this at each turn while somebody waits for one. */
  readonly #onTurn = Deno.UnsafeCallback.threadSafe(
    { parameters: ["i32", "pointer"], result: "void" },
    () => this.#turned(),
  );
  readonly #timer: number;
  readonly #loop: Deno.PointerValue;
  readonly #running: Promise<void>;
  readonly #waiting = new Set<{ turns: number; readonly resolve: () => void }>();

  constructor(libvirt: Libvirt) {
    this.#libvirt = libvirt;
    libvirt.virEventRegisterDefaultImpl();
    this.#timer = libvirt.virEventAddTimeout(NEVER, this.#onTurn.pointer, null, null);
    this.#loop = libvirt.g_main_loop_new(null, 0);
    this.#running = libvirt.g_main_loop_run(this.#loop);
  }

  /** Resolves when all events that were due at the time of the call have been dispatched. */
  turn(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    if (this.#waiting.size === 0) this.#libvirt.virEventUpdateTimeout(this.#timer, AT_ONCE);
    this.#waiting.add({ turns: TURNS, resolve });
    return promise;
  }

  /** Stops the loop after it has cleaned up closed connections. All connections must be closed before. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.turn(); // this also shows that the loop has begun; before that, it could not be stopped
    this.#libvirt.g_main_loop_quit(this.#loop);
    await this.#running;
    this.#libvirt.g_main_loop_unref(this.#loop);
    this.#libvirt.virEventRemoveTimeout(this.#timer);
    this.#onTurn.close();
  }

  #turned(): void {
    for (const waiter of this.#waiting) {
      if (--waiter.turns > 0) continue;
      this.#waiting.delete(waiter);
      waiter.resolve();
    }
    if (this.#waiting.size === 0) this.#libvirt.virEventUpdateTimeout(this.#timer, NEVER);
  }
}
