// SPDX-License-Identifier: GPL-2.0-or-later
import { IncomingRequests } from "../../../../peers/incoming_requests.ts";
import { Throttle } from "../../../../peers/throttle.ts";
import type { Clock } from "../../../../std/clock.ts";
import { isBitrate } from "../../model/bitrate.ts";

export type { IncomingRequest } from "../../../../peers/incoming_requests.ts";

/** The recent requests of one remote. All of its hosts send to this one, so it also adds up their traffic. */
export class RemoteRequests extends IncomingRequests {
  readonly #throttle: Throttle;

  constructor(clock: Clock = () => performance.now()) {
    super(clock);
    this.#throttle = new Throttle(clock);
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
