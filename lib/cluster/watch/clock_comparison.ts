// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Metrics } from "../../diagnostics/metrics.ts";
import type { Peer } from "../members/ports.ts";

/** Clocks that differ by more than this are reported. Signatures and tokens fail at much more. */
export const CLOCK_DIFFERENCE_MS = 5_000;

/** The time of another host, between two times of this one. All are UTC milliseconds. */
export interface ClockReading {
  readonly asked: number;
  readonly told: number;
  readonly answered: number;
}

/** Dependencies of a {@link ClockComparison}. */
export interface ClockComparisonOptions {
  readonly health: Health;
  readonly metrics: Metrics;
  readonly log: Logger;
}

/**
 * Reports hosts whose clock differs from this one's. The other host has read its clock at some moment between
 * the question and the answer. Only the difference that this proves counts, so a slow answer raises no alarm.
 */
export class ClockComparison {
  readonly #o: ClockComparisonOptions;
  /** By how much the clock of each host is ahead at least, by UUID. It is negative for one that is behind. */
  readonly #differences = new Map<string, { readonly host: string; readonly ms: number }>();

  constructor(options: ClockComparisonOptions) {
    this.#o = options;
    options.metrics.gauge(
      "virtxd_clock_difference_seconds",
      "By how much the clock of a host that this one watches is ahead at least; negative if it is behind",
      () => this.#differences.values().map(({ host, ms }) => ({ labels: { host }, value: ms / 1_000 })),
    );
  }

  /** Judges an answer. One that is too slow to tell whether the clocks agree changes nothing. */
  compare({ uuid, name: host }: Pick<Peer, "uuid" | "name">, { asked, told, answered }: ClockReading): void {
    const { health, log } = this.#o;
    if (answered < asked) return; // this host's clock was set back meanwhile
    const [least, most] = [told - answered, told - asked];
    const ms = Math.max(least, Math.min(0, most));
    if (Math.abs(ms) > CLOCK_DIFFERENCE_MS) {
      const seconds = Math.ceil(Math.abs(ms) / 1_000);
      const reason =
        `the clock of ${host} is ${seconds} s ${ms > 0 ? "ahead of" : "behind"} this host's: run ` +
        "timedatectl set-ntp true on both";
      if (health.report(causeOf(uuid), { code: "clock_skew", subject: "cluster", reason })) {
        log.warn("the clock of another host differs", { host, aheadMs: ms });
      }
    } else if (Math.max(-least, most) > CLOCK_DIFFERENCE_MS) return;
    else if (health.clear(causeOf(uuid))) log.info("the clock of another host agrees again", { host });
    this.#differences.set(uuid, { host, ms });
  }

  /** Deletes what is known of a host's clock, which is no longer read. */
  forget(uuid: string): void {
    this.#differences.delete(uuid);
    this.#o.health.clear(causeOf(uuid));
  }
}

function causeOf(uuid: string): string {
  return `clock of ${uuid}`;
}
