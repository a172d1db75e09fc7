// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../../../../std/clock.ts";
import { isBitrate } from "../../model/bitrate.ts";
import { Throttle } from "./throttle.ts";

/** Longer than a silent connection stays open, so that no copy of a request can arrive afterwards. */
const REMEMBERED_MS = 180_000;

/** A request of a remote, with its repetitions. */
export class IncomingRequest {
  readonly #clock: Clock;
  #progressAt: number;
  #isWorking = false;
  #answer: Promise<object | void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#progressAt = clock();
  }

  /** For how long nothing of it has arrived, and no work was done on it. */
  get idleMs(): number {
    return this.#isWorking ? 0 : Math.round(this.#clock() - this.#progressAt);
  }

  noteProgress(): void {
    this.#progressAt = this.#clock();
  }

  /** Only the first copy runs. A write that arrives late must not undo the writes after its repetition. */
  once(work: () => Promise<object | void>): Promise<object | void> {
    if (this.#answer) return this.#answer;
    this.#isWorking = true;
    return this.#answer = Promise.try(work).finally(() => {
      this.#isWorking = false;
      this.noteProgress();
    });
  }
}

/** The recent requests of one remote. All of its hosts send to this one, so it also adds up their traffic. */
export class IncomingRequests {
  readonly #clock: Clock;
  readonly #requests = new Map<string, IncomingRequest>();
  readonly #throttle: Throttle;

  constructor(clock: Clock = () => performance.now()) {
    this.#clock = clock;
    this.#throttle = new Throttle(clock);
  }

  /** @param id null if the remote is too old to repeat requests */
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

  /** Counts bytes against the limit that their sender names. */
  charge(bytes: number, bitrate: number): void {
    if (bytes > 0 && bitrate > 0 && isBitrate(bitrate)) this.#throttle.charge(bytes, bitrate);
  }

  /** For how long the remote's hosts have to pause. */
  get pauseMs(): number {
    return Math.round(this.#throttle.debtMs);
  }
}
