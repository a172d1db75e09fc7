// SPDX-License-Identifier: GPL-2.0-or-later
/** Fits requests to a line whose speed is only known from the requests before. */
import { BLOCK_BYTES } from "../../../model/storage/disk_ranges.ts";
import { BODY_MAX_BYTES } from "./pieces.ts";

/** Far below the minute that a host with a site certificate gives a request. */
const REQUEST_MS = 2_000;
export const REQUEST_MIN_BYTES = 64 * 1024;
/** Routers let short bursts through at full speed, so a small request proves little. */
const GROWTH_MAX = 4;

/** Bytes per millisecond, about 130 Mbit/s. One core's compressed output would not fill a faster line. */
export const FAST_RATE = 16 * 1024;
const AVERAGED_MS = 2_000;
/** For how long a line counts as fast after it has last proved to be. Idle time says nothing against it. */
const FAST_MS = 5_000;

/** A request that was answered. */
export interface Delivery {
  /** On the line. */
  readonly bytes: number;
  readonly ms: number;
  /** How long it took to compress it. */
  readonly compressionMs: number;
}

/** How many bytes the next request of a transfer should have. */
export function nextRequestBytes(current: number, { bytes, ms }: Delivery): number {
  const fitting = bytes * Math.min(GROWTH_MAX, REQUEST_MS / ms);
  const next = ms > REQUEST_MS ? Math.min(current, fitting) : Math.max(current, fitting);
  return Math.min(BODY_MAX_BYTES, Math.max(REQUEST_MIN_BYTES, Math.floor(next)));
}

/** Tells whether compression would slow the transfers to a remote down. Times are monotonic. */
export class LineSpeed {
  #fastMsLeft = 0;
  #lastAnswerAt = -Infinity;
  #since = -Infinity;
  #bytesSince = 0;

  get isFast(): boolean {
    return this.#fastMsLeft > 0;
  }

  record({ bytes, ms, compressionMs }: Delivery, now: number): void {
    let isFast = bytes >= 2 * BLOCK_BYTES && (bytes / ms > FAST_RATE || ms < compressionMs);
    // On a long line, only all requests together show its speed.
    this.#bytesSince += bytes;
    if (now - this.#since >= AVERAGED_MS) {
      isFast ||= this.#bytesSince / (now - this.#since) > FAST_RATE;
      this.#since = now;
      this.#bytesSince = 0;
    }
    const busyMs = Math.min(ms, now - this.#lastAnswerAt); // requests overlap
    this.#lastAnswerAt = now;
    this.#fastMsLeft = isFast ? FAST_MS : this.#fastMsLeft - busyMs;
  }
}
