// SPDX-License-Identifier: GPL-2.0-or-later
import { deadAfterS, type LeaseHostState, type LeaseTiming } from "../../../../model/lease.ts";

/**
 * A model of sanlock and its watchdog. tests/unit/features/ha/model/simulate/calibration_test.ts compares
 * its times with those that were measured. Times are seconds on the clock of the host.
 */

/** The watchdog resets a host so long before its lease is dead. The least that was measured is 3.8 s. */
export const WATCHDOG_MARGIN_S = 3;

/** The sector of a host in the lockspace. */
export interface Sector {
  generation: number;
  /** Changes with each renewal. */
  stamp: number;
  isLeft: boolean;
}

/** What one host has read of another one's sector. */
interface Sighting extends Sector {
  changedAt: number;
  hasChanged: boolean;
}

/** The sanlock of one host. */
export class Sanlock {
  readonly sector: Sector = { generation: 1, stamp: 0, isLeft: false };
  place: "outside" | "joining" | "joined" = "joined";
  /** When the last renewal succeeded, or the join began. */
  renewedAt: number;
  readonly #timing: LeaseTiming;
  readonly #sightings = new Map<Sector, Sighting>();

  /** It begins as a member that has last renewed its lease at `renewedAt`. */
  constructor(timing: LeaseTiming, renewedAt: number) {
    this.#timing = timing;
    this.renewedAt = renewedAt;
  }

  /** Makes it know the hosts as live, as it does after a long time in the lockspace. */
  know(sectors: readonly Sector[]): void {
    for (const sector of sectors) {
      this.#sightings.set(sector, { ...sector, changedAt: 0, hasChanged: true });
    }
  }

  /** Begins a join. A host that finds its own name in its sector does not wait for the old lease to end. */
  join(now: number): void {
    this.place = "joining";
    this.renewedAt = now;
    this.#sightings.clear();
    Object.assign(this.sector, { generation: this.sector.generation + 1, stamp: 0, isLeft: false });
  }

  isRenewalDue(now: number): boolean {
    const waitS = 2 * this.#timing.ioTimeoutS + (this.place === "joining" ? 1 : 0);
    return this.place !== "outside" && now - this.renewedAt >= waitS;
  }

  /** Renews the lease. Only then does it read the sectors of the others. */
  renew(now: number, sectors: readonly Sector[]): void {
    this.renewedAt = now;
    this.sector.stamp++;
    if (this.place === "joining") return void (this.place = "joined");
    for (const sector of sectors) {
      const seen = this.#sightings.get(sector);
      if (seen === undefined) this.#sightings.set(sector, { ...sector, changedAt: now, hasChanged: false });
      else if (seen.stamp !== sector.stamp || seen.generation !== sector.generation) {
        this.#sightings.set(sector, { ...sector, changedAt: now, hasChanged: true });
      } else seen.isLeft = sector.isLeft;
    }
  }

  /** Whether it has failed to renew for so long that it ends the guests and leaves. */
  hasExpired(now: number): boolean {
    return this.place !== "outside" && now - this.renewedAt >= 8 * this.#timing.ioTimeoutS;
  }

  /** Whether the watchdog resets the host, because sanlock has neither renewed nor left. */
  isOverdue(now: number): boolean {
    return this.place !== "outside" && now - this.renewedAt >= deadAfterS(this.#timing) - WATCHDOG_MARGIN_S;
  }

  /** The generation of another host, or 0 if it has not read that sector since it joined. */
  generationOf(sector: Sector): number {
    return this.#sightings.get(sector)?.generation ?? 0;
  }

  /** The state of another host. It grows worse with this host's clock, also if this host reads nothing. */
  stateOf(sector: Sector, now: number): LeaseHostState {
    const seen = this.#sightings.get(sector);
    if (seen === undefined) return "unknown";
    if (seen.isLeft) return "left";
    const silentS = now - seen.changedAt;
    if (silentS > deadAfterS(this.#timing)) return "dead";
    if (silentS > 8 * this.#timing.ioTimeoutS) return "failing";
    return seen.hasChanged ? "live" : "unknown";
  }
}
