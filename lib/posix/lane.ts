// SPDX-License-Identifier: GPL-2.0-or-later
import type { CallKind, FileCall } from "./files.ts";
import type { WriteGuard } from "./files_port.ts";

/** A call that has not been answered yet. */
export interface PendingCall {
  readonly id: number;
  readonly call: FileCall;
  readonly args: readonly unknown[];
  /** The file system inside the storage that it is about, or {@link OWN} for that of the storage itself. */
  readonly mount: string;
  readonly provided: WriteGuard | undefined;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
  /** How long it has been open. */
  openMs: number;
}

/** The file system of the storage itself. */
export const OWN = "";

/** The calls to one file system. */
interface Queue {
  open: number;
  readonly waiting: PendingCall[];
  silentMs: number;
}

/**
 * Calls of one kind. Each file system has a limited number open at a time; its others wait in order. So a
 * call only ever waits for the file system that it is about, however many others hang.
 *
 * The lane measures how long there has been no answer at all of each file system: any answer shows that it is
 * alive. Time only passes in {@link tick}, so a delay of the event loop does not look like a delay of the
 * storage.
 */
export class Lane {
  readonly kind: CallKind;
  readonly #places: number;
  readonly #open = new Map<number, PendingCall>();
  /** By file system, for those with calls. */
  readonly #queues = new Map<string, Queue>();

  /** @param places of each file system */
  constructor(kind: CallKind, places: number) {
    this.kind = kind;
    this.#places = places;
  }

  /** How long there has been no answer of a file system, in milliseconds. 0 if it has no open call. */
  silentMs(mount = OWN): number {
    return this.#queues.get(mount)?.silentMs ?? 0;
  }

  /** The file systems with calls. */
  get mounts(): readonly string[] {
    return [...this.#queues.keys()];
  }

  /** Whether no call is open or waits. */
  get isIdle(): boolean {
    return this.#queues.size === 0;
  }

  isFull(mount: string): boolean {
    return (this.#queues.get(mount)?.open ?? 0) >= this.#places;
  }

  /** How many calls wait for a file system. */
  waiting(mount: string): number {
    return this.#queues.get(mount)?.waiting.length ?? 0;
  }

  /** The open calls, the longest open first. */
  get open(): readonly PendingCall[] {
    return [...this.#open.values()];
  }

  enter(call: PendingCall): void {
    const queue = this.#queues.get(call.mount) ?? { open: 0, waiting: [], silentMs: 0 };
    this.#queues.set(call.mount, queue);
    queue.waiting.push(call);
  }

  /** Opens the next waiting call for which there is room, and returns it. */
  next(): PendingCall | undefined {
    for (const queue of this.#queues.values()) {
      const call = queue.open < this.#places ? queue.waiting.shift() : undefined;
      if (!call) continue;
      queue.open++;
      this.#open.set(call.id, call);
      return call;
    }
    return undefined;
  }

  /** Removes an open call that has been answered. Returns it, or undefined if it is not in this lane. */
  close(id: number): PendingCall | undefined {
    const call = this.#open.get(id);
    const queue = call && this.#queues.get(call.mount);
    if (!call || !queue) return undefined;
    this.#open.delete(id);
    queue.open--;
    queue.silentMs = 0;
    this.#dropIfEmpty(call.mount);
    return call;
  }

  /**
   * Removes and returns the calls that are still waiting. They will not be opened.
   * @param mount only those to this file system
   */
  takeWaiting(mount?: string): readonly PendingCall[] {
    if (mount === undefined) return this.mounts.flatMap((each) => this.takeWaiting(each));
    const waiting = this.#queues.get(mount)?.waiting.splice(0) ?? [];
    this.#dropIfEmpty(mount);
    return waiting;
  }

  /** Tells the lane that this much time has passed. */
  tick(ms: number): void {
    for (const queue of this.#queues.values()) if (queue.open > 0) queue.silentMs += ms;
    for (const call of this.#open.values()) call.openMs += ms;
  }

  #dropIfEmpty(mount: string): void {
    if (this.#queues.get(mount)?.open === 0 && this.waiting(mount) === 0) this.#queues.delete(mount);
  }
}
