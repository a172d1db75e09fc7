// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";

/** How large all bodies that are being read may be together, in bytes. */
const TOTAL_MAX = 64 * 1024 * 1024;
/** After this time a body can be given up to make room for others. */
const SLOW_MS = 2_000;
const RETRY_S = 1;

/** The memory of a body that is being read. */
export interface BodyShare extends Disposable {
  /**
   * Reserves more memory.
   * @throws VirtxError overloaded
   */
  grow(bytes: number): void;
}

interface Share extends BodyShare {
  bytes: number;
  readonly sinceMs: number;
  readonly giveUp: (reason: VirtxError) => void;
}

/**
 * Limits the memory for bodies that are being read. If there is not enough, the slow ones are given up first,
 * so that slow clients cannot keep fast ones out.
 */
export class BodyBudget {
  readonly #max: number;
  readonly #slowMs: number;
  readonly #what: string;
  /** Oldest first. */
  readonly #shares = new Set<Share>();
  #taken = 0;

  /** @param o.what describes a body in messages */
  constructor(o: { readonly totalBytes?: number; readonly slowMs?: number; readonly what?: string } = {}) {
    this.#what = o.what ?? "the request's body";
    this.#max = o.totalBytes ?? TOTAL_MAX;
    this.#slowMs = o.slowMs ?? SLOW_MS;
  }

  /** @param giveUp called when the body has to make room for others */
  share(giveUp: (reason: VirtxError) => void): BodyShare {
    const share: Share = {
      bytes: 0,
      sinceMs: performance.now(),
      giveUp,
      grow: (bytes) => {
        this.#makeRoom(bytes, share);
        share.bytes += bytes;
        this.#taken += bytes;
      },
      [Symbol.dispose]: () => this.#free(share),
    };
    this.#shares.add(share);
    return share;
  }

  #makeRoom(bytes: number, forWhom: Share): void {
    for (const other of this.#shares) {
      if (this.#taken + bytes <= this.#max) return;
      if (other === forWhom || performance.now() - other.sinceMs < this.#slowMs) break;
      this.#free(other);
      other.giveUp(this.#crowded());
    }
    if (this.#taken + bytes > this.#max) throw this.#crowded();
  }

  #free(share: Share): void {
    if (!this.#shares.delete(share)) return;
    this.#taken -= share.bytes;
  }

  #crowded(): VirtxError {
    const why = `Cannot read ${this.#what} now: too many others are in progress; try again`;
    return new VirtxError("overloaded", why, { retryAfterS: RETRY_S });
  }
}
