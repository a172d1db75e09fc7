// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { LeaseTiming } from "../../model/lease.ts";
import { mention, msg } from "../../model/message.ts";
import type { Holds } from "./holds.ts";

/** A host that uses leases and has not joined yet may have promised before its boot. */
const UNJOINED_QUIET_S = 140;

export interface HeldLeasesOptions {
  readonly holds: Holds;
  readonly hostUuid: string;
  readonly hostName: (uuid: string) => string;
  /** Undefined outside the lockspace. */
  readonly timing: () => LeaseTiming | undefined;
  /** The id of the host that has last taken a lease. Undefined if none has. */
  readonly lastOwner: (key: string) => Promise<number | undefined>;
  readonly hostsById: () => Promise<ReadonlyMap<number, string>>;
  /** Whether a fence device or an administrator has said that a host is off. */
  readonly isOff: (id: number) => Promise<boolean>;
}

/** The id of the last owner of each lease, by its key. */
export type LastOwners = ReadonlyMap<string, number | undefined>;

/** Keeps this host from leases that look free or dead, while their guests may be held. See ha-proof.md. */
export class HeldLeases {
  constructor(private readonly o: HeldLeasesOptions) {}

  /** For how many more seconds this host takes nothing from others. 0 if it is not quiet. */
  get quietForS(): number {
    const timing = this.o.timing();
    return timing === undefined ? UNJOINED_QUIET_S : this.o.holds.quietForS(timing);
  }

  async lastOwners(keys: readonly string[]): Promise<LastOwners> {
    const owners = new Map<string, number | undefined>();
    for (const key of keys) owners.set(key, await this.o.lastOwner(key));
    return owners;
  }

  /**
   * Call this after the leases were found free, or were taken: a promise may have been given meanwhile.
   * @param owners those from before the leases were taken
   * @throws VirtxError lease_held
   */
  async requireUnheld(keys: readonly string[], owners?: LastOwners): Promise<void> {
    const { holds, hostUuid, hostName, hostsById, isOff } = this.o;
    const own = holds.guests.flatMap(({ leases }) => leases).find(({ key }) => keys.includes(key));
    if (own !== undefined) {
      const why = msg`a guest of this host is about to get lease ${own.key} back; try again`;
      throw new VirtxError("lease_held", why, { retryAfterS: 10 });
    }
    if (this.quietForS === 0) return;
    for (const id of new Set((owners ?? await this.lastOwners(keys)).values())) {
      // Only hosts of virtxd hold guests, and these store their ids.
      const host = id && (await hostsById()).get(id);
      if (!host || host === hostUuid || await isOff(id) || (await holds.holdingNothing([host])).has(host)) {
        continue;
      }
      const retryAfterS = Math.ceil(this.quietForS);
      const owner = mention.host(hostName(host), host);
      throw new VirtxError(
        "lease_held",
        msg`host ${owner} had the lease last, and may have kept its guest running through an outage of /vms; try
          again in ${retryAfterS} s, or if that host is switched off, run [virtx host confirm-dead ${owner}]`,
        { retryAfterS },
      );
    }
  }
}
