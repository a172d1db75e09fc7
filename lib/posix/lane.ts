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

/**
 * Calls of one kind. A limited number is open at a time; the others wait in order. Each file system inside
 * the storage can only take half of the places, so that one that hangs leaves some to the others.
 *
 * The lane measures how long there has been no answer at all of each file system: any answer shows that it is
 * alive. Time only passes in {@link tick}, so a delay of the event loop does not look like a delay of the
 * storage.
 */
export class Lane {
  readonly kind: CallKind;
  readonly #places: number;
  readonly #open = new Map<number, PendingCall>();
  #waiting: PendingCall[] = [];
  /** By file system, for those with open calls. */
  readonly #silentMs = new Map<string, number>();

  constructor(kind: CallKind, places: number) {
    this.kind = kind;
    this.#places = places;
  }

  /** How long there has been no answer of a file system, in milliseconds. 0 if it has no open call. */
  silentMs(mount = OWN): number {
    return this.#silentMs.get(mount) ?? 0;
  }

  /** The file systems with open calls. */
  get mounts(): readonly string[] {
    return [...this.#silentMs.keys()];
  }

  get isFull(): boolean {
    return this.#open.size >= this.#places;
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  /** The open calls, the longest open first. */
  get open(): readonly PendingCall[] {
    return [...this.#open.values()];
  }

  enter(call: PendingCall): void {
    this.#waiting.push(call);
  }

  /** Opens the next waiting call if there is room for it, and returns it. */
  next(): PendingCall | undefined {
    if (this.isFull) return undefined;
    const at = this.#waiting.findIndex(({ mount }) => mount === OWN || this.#count(mount) < this.#places / 2);
    const [call] = at < 0 ? [] : this.#waiting.splice(at, 1);
    if (call) {
      if (this.#count(call.mount) === 0) this.#silentMs.set(call.mount, 0);
      this.#open.set(call.id, call);
    }
    return call;
  }

  /** Removes an open call that has been answered. Returns it, or undefined if it is not in this lane. */
  close(id: number): PendingCall | undefined {
    const call = this.#open.get(id);
    if (call) {
      this.#open.delete(id);
      if (this.#count(call.mount) === 0) this.#silentMs.delete(call.mount);
      else this.#silentMs.set(call.mount, 0);
    }
    return call;
  }

  /**
   * Removes and returns the calls that are still waiting. They will not be opened.
   * @param mount only those to this file system
   */
  takeWaiting(mount?: string): readonly PendingCall[] {
    const waiting = this.#waiting;
    const isTaken = (call: PendingCall) => mount === undefined || call.mount === mount;
    this.#waiting = waiting.filter((call) => !isTaken(call));
    return waiting.filter(isTaken);
  }

  /** Tells the lane that this much time has passed. */
  tick(ms: number): void {
    for (const [mount, silentMs] of this.#silentMs) this.#silentMs.set(mount, silentMs + ms);
    for (const call of this.#open.values()) call.openMs += ms;
  }

  /** How many calls to a file system are open. */
  #count(mount: string): number {
    return this.open.filter((call) => call.mount === mount).length;
  }
}
