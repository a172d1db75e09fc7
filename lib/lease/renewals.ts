// SPDX-License-Identifier: GPL-2.0-or-later
import { type HostLease, missedAfterMs } from "../model/lease.ts";

/** Whether a host has neither renewed its lease nor joined again between two looks. */
export function isUnchanged(before: HostLease, now: HostLease | undefined): boolean {
  return before.generation === now?.generation && before.stamp === now.stamp;
}

/**
 * Tells from looks at the lockspace which hosts have stopped renewing their leases. Time only counts while
 * this host renews its own. So a storage that fails for everybody makes nobody look dead.
 */
export class Renewals {
  readonly #self: string;
  /** Each host's lease, and since when it has been like that. */
  #seen = new Map<string, { readonly lease: HostLease; readonly since: number }>();
  /** Since when this host has renewed without a gap. Undefined while it has not been seen to. */
  #soundSince: number | undefined;
  #now = 0;

  /** @param self the UUID of this host */
  constructor(self: string) {
    this.#self = self;
  }

  /** @param now milliseconds on a monotonic clock, taken after the leases were read */
  observe(leases: ReadonlyMap<string, HostLease>, now: number): void {
    const before = this.#seen;
    const own = before.get(this.#self), lease = leases.get(this.#self);
    this.#now = now;
    if (!own || !lease?.stamp || now - own.since > missedAfterMs(lease)) this.#soundSince = undefined;
    else if (!isUnchanged(own.lease, lease)) this.#soundSince ??= own.since;
    this.#seen = new Map([...leases].map(([host, lease]) => {
      const earlier = before.get(host);
      return [host, earlier && isUnchanged(earlier.lease, lease) ? earlier : { lease, since: now }];
    }));
  }

  /** The lease of a host at the last look. */
  leaseOf(host: string): HostLease | undefined {
    return this.#seen.get(host)?.lease;
  }

  /** For how many milliseconds a host in the lockspace has not renewed while this one did. */
  silenceMs(host: string): number {
    const seen = this.#seen.get(host);
    if (seen === undefined || seen.lease.stamp === 0n || this.#soundSince === undefined) return 0;
    return this.#now - Math.max(seen.since, this.#soundSince);
  }

  /** @param byMs for how much longer than that it has to be silent */
  hasMissed(host: string, byMs = 0): boolean {
    const lease = this.leaseOf(host);
    return lease !== undefined && this.silenceMs(host) > missedAfterMs(lease) + byMs;
  }

  /** How many hosts with a lower id than this one renew. Hosts take turns by that. */
  get rank(): number {
    const own = this.leaseOf(this.#self)?.id ?? 0;
    const isBefore = ([host, { lease }]: readonly [string, { readonly lease: HostLease }]) =>
      lease.id < own && lease.stamp !== 0n && !this.hasMissed(host);
    return [...this.#seen].filter(isBefore).length;
  }
}
