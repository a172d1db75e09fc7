// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import type { Clock } from "../../std/clock.ts";
import type { Timers } from "../../std/timers.ts";
import { isBelievable } from "../../wire/stamp.ts";
import type { LocalOrigin } from "../replication/local_origin.ts";

/** The shortest time between two renewals. */
const RENEWAL_MS = 5_000;

/** Dependencies of {@link Renewal}. */
export interface RenewalOptions {
  readonly origin: LocalOrigin;
  /** Whether another live member has this host's UUID. The two must not raise the epoch in turns for ever. */
  readonly isContested: () => boolean;
  /** Called with the new epoch, which has to be stored and announced. */
  readonly onEpoch: (epoch: number) => void;
  /** Called with an epoch that is too far in the future to be true. */
  readonly onImpossible: (epoch: number) => void;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Logger;
}

/**
 * Gives this host a new epoch when other hosts remember a later one than its own: the clock went back and the
 * file with the last epoch is lost. They would ignore its records otherwise.
 */
export class Renewal {
  readonly #o: RenewalOptions;
  #renewedAt = -Infinity;

  constructor(options: RenewalOptions) {
    this.#o = options;
  }

  /**
   * Takes the epoch after this one, which others remember. An impossible one is only reported: hosts that
   * have it ask this host for its state.
   */
  exceed(epoch: number): void {
    const { origin, isContested, onEpoch, onImpossible, clock, timers, log } = this.#o;
    if (epoch < origin.stamp.epoch || isContested()) return;
    if (!isBelievable(epoch, clock())) return onImpossible(epoch);
    if (timers.now() - this.#renewedAt < RENEWAL_MS) return;
    this.#renewedAt = timers.now();
    log.warn("other hosts remember a later epoch of this host, taking the next one", {
      host: origin.uuid,
      epoch,
    });
    origin.renew(epoch + 1);
    onEpoch(epoch + 1);
  }
}
