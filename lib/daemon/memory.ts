// SPDX-License-Identifier: GPL-2.0-or-later
import { cpuUsage } from "node:process";
import type { Libc } from "../posix/libc.ts";
import { inBackground } from "../std/background.ts";
import { regularly } from "../std/regularly.ts";

/** How often the heap is looked at. */
const LOOK_MS = 10_000;
/** How often unused memory is returned. The answers of libvirt slowly fragment the memory of malloc. */
const GIVE_BACK_MS = 60_000;
/** The daemon is quiet if it has used at most this share of one CPU since the last look. */
const QUIET_SHARE = 0.1;
/** The heap is compacted again when it has grown by this factor, but at most once in that many looks. */
const GROWTH = 1.3, PAUSE_LOOKS = 3;

/** V8's heap, and how busy the process is. */
export interface Heap {
  /** The memory that the heap takes, with its garbage and its free space. */
  bytes(): number;
  /** The CPU time that the process has used, in milliseconds. */
  cpuMs(): number;
  /** Collects all garbage, and returns the free space to the system. It stops the main thread meanwhile. */
  compact(): void;
}

/** V8's garbage collector. Only the executable exposes it (--expose-gc). */
const { gc } = globalThis as { readonly gc?: (options?: Readonly<Record<string, string>>) => void };

const OWN_HEAP: Heap = {
  bytes: () => Deno.memoryUsage().heapTotal,
  cpuMs() {
    const { user, system } = cpuUsage();
    return (user + system) / 1_000;
  },
  compact: () => gc?.({ type: "major", execution: "sync", flavor: "last-resort" }),
};

/**
 * Compacts the heap when work has made it grow, and is over. V8 itself would keep much of that memory. A busy
 * daemon keeps it too: it needs the room for new objects, and its requests should not wait.
 */
export class HeapCompactor {
  readonly #heap: Heap;
  #cpuMs: number;
  /** The size of the heap after it was last compacted. */
  #compactBytes = 0;
  #looksSince = PAUSE_LOOKS;

  constructor(heap: Heap) {
    this.#heap = heap;
    this.#cpuMs = heap.cpuMs();
  }

  /** Call it once in {@link LOOK_MS}. Returns whether it has compacted the heap. */
  look(): boolean {
    const before = this.#cpuMs;
    this.#cpuMs = this.#heap.cpuMs();
    const isQuiet = this.#cpuMs - before <= QUIET_SHARE * LOOK_MS;
    const hasGrown = this.#heap.bytes() > GROWTH * this.#compactBytes;
    if (++this.#looksSince < PAUSE_LOOKS || !isQuiet || !hasGrown) return false;
    this.#heap.compact();
    this.#compactBytes = this.#heap.bytes();
    this.#looksSince = 0;
    return true;
  }
}

/**
 * Returns unused memory to the system, for the guests: garbage, free memory of malloc, and unused program
 * code. Disposing the result stops that.
 */
export function keepMemoryLow(libc: Libc): Disposable {
  const giveBack = () => {
    libc.forgetCode();
    inBackground(libc.trimMemory());
  };
  const held = new DisposableStack();
  const compactor = new HeapCompactor(OWN_HEAP);
  held.use(regularly(LOOK_MS, () => {
    if (compactor.look()) giveBack();
  }));
  held.use(regularly(GIVE_BACK_MS, giveBack));
  return held;
}
