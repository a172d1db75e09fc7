// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A promise is a lease that one host grants another over the network: "I take nothing from another host for
 * as long as a lease lasts". Until it ends, its giver is quiet. See ha-proof.md.
 * Times are seconds on the host's monotonic clock.
 */
import { deadAfterS, type LeaseTiming, missedAfterMs } from "../lease.ts";

/** For how long after its own trouble a host promises. Clients of a storage return at different times. */
export function promisesForS({ ioTimeoutS }: LeaseTiming): number {
  return 18 * ioTimeoutS;
}

/** @param renewalAgeS undefined outside the lockspace */
export function isRenewing(renewalAgeS: number | undefined, timing: LeaseTiming): boolean {
  return renewalAgeS !== undefined && 1_000 * renewalAgeS <= missedAfterMs(timing);
}

/**
 * Whether a host promises. One that has had the storage all along refuses, so that a host which has lost it
 * alone fails over.
 * @param troubledAtS when it was last seen not to renew its lease
 */
export function isWilling(troubledAtS: number, nowS: number, timing: LeaseTiming): boolean {
  return nowS - troubledAtS < promisesForS(timing);
}

/** A join counts as a promise, since a reboot forgets those that were given before it. */
export function quietUntilS(
  { joinedAtS, promisedAtS }: { readonly joinedAtS: number; readonly promisedAtS: number },
  timing: LeaseTiming,
): number {
  return Math.max(joinedAtS, promisedAtS) + deadAfterS(timing);
}
