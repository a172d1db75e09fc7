// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The other end of cluster_link.ts: it remembers recent requests, so that their senders can ask about them.
 */
import type { Clock } from "../std/clock.ts";
import * as z from "../wire/zod.ts";

/** A UUID that the repetitions of a request share. A cluster that recognises them returns it. */
export const REQUEST_HEADER = "x-virtx-remote-request";
/** `idleMs` is missing if the request has not arrived. */
export const RequestProgress = z.object({ idleMs: z.int().min(0).optional() }).openapi(
  "RemoteRequestProgress",
);

/** Longer than a silent connection stays open, so that no copy of a request can arrive afterwards. */
const REMEMBERED_MS = 180_000;

/** A request of another cluster, with its repetitions. */
export class IncomingRequest {
  readonly #clock: Clock;
  #progressAt: number;
  #working = 0;
  #answer: Promise<object | void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#progressAt = clock();
  }

  /** For how long nothing of it has arrived, and no work was done on it. */
  get idleMs(): number {
    return this.#working > 0 ? 0 : Math.round(this.#clock() - this.#progressAt);
  }

  noteProgress(): void {
    this.#progressAt = this.#clock();
  }

  /** Only the first copy runs. A write that arrives late must not undo the writes after its repetition. */
  once(work: () => Promise<object | void>): Promise<object | void> {
    return this.#answer ??= this.busyWith(work);
  }

  /** For a read, which may run twice, and whose answer is too large to keep. */
  busyWith<T>(work: () => Promise<T>): Promise<T> {
    this.#working++;
    return Promise.try(work).finally(() => {
      this.#working--;
      this.noteProgress();
    });
  }
}

/** The recent requests of one other cluster. */
export class IncomingRequests {
  readonly #clock: Clock;
  readonly #requests = new Map<string, IncomingRequest>();

  constructor(clock: Clock = () => performance.now()) {
    this.#clock = clock;
  }

  /** @param id null if the request has none, and so cannot be repeated */
  arrive(id: string | null): IncomingRequest {
    for (const [known, { idleMs }] of this.#requests) {
      if (idleMs > REMEMBERED_MS) this.#requests.delete(known);
      else if (idleMs > 0) break; // the later ones can wait for it
    }
    const fresh = new IncomingRequest(this.#clock);
    const request = id === null ? fresh : this.#requests.getOrInsert(id, fresh);
    request.noteProgress();
    return request;
  }

  /** Undefined if it has not arrived. */
  idleMsOf(id: string): number | undefined {
    return this.#requests.get(id)?.idleMs;
  }
}
