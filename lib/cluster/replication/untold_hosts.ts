// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../../model/enums.ts";
import { listed } from "../../std/listed.ts";
import type { Timers } from "../../std/timers.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { Members } from "../members/members.ts";
import type { Peer } from "../members/ports.ts";

/** How long the names are reused, as one request may need them for each of many VMs. */
const CACHE_MS = 100;
/** The number of hosts that are named. */
const NAMED_MAX = 10;

/** A source that knows whether a host has sent all of its VMs. */
interface Told {
  hasTold(uuid: string): boolean;
}

/** Dependencies of {@link UntoldHosts}. */
export interface UntoldHostsOptions {
  readonly self: string;
  readonly inventory: Pick<Inventory, "isStale">;
  readonly members: Pick<Members, "hosts">;
  readonly replicas: Told;
  readonly prototypes: Told;
  /** Whether virtxd on a host does not answer. */
  readonly isAway: (uuid: string) => boolean;
  readonly timers: Timers;
}

/**
 * The active hosts whose VMs this host does not know completely: one of the two has just started, or was
 * away.
 */
export class UntoldHosts {
  readonly #o: UntoldHostsOptions;
  #cache: { readonly at: number; readonly names: readonly string[] } | undefined;

  constructor(options: UntoldHostsOptions) {
    this.#o = options;
  }

  get names(): readonly string[] {
    const now = this.#o.timers.now();
    if (this.#cache && now - this.#cache.at < CACHE_MS) return this.#cache.names;
    const names: string[] = [];
    for (const { peer, cstate } of this.#o.members.hosts()) {
      if (cstate === HostState.active && !this.#hasTold(peer)) names.push(peer.name);
    }
    this.#cache = { at: now, names };
    return names;
  }

  /** Forgets the cached names. Call it after members have changed. */
  reset(): void {
    this.#cache = undefined;
  }

  #hasTold({ uuid, prototype }: Peer): boolean {
    const { self, inventory, replicas, prototypes, isAway } = this.#o;
    if (uuid === self) return true;
    // While its virtxd is away, what it told before is all that anybody can know.
    if (inventory.isStale(uuid) && !isAway(uuid)) return false;
    return (prototype ? prototypes : replicas).hasTold(uuid);
  }
}

/** Says in words why VMs may be missing. @param names from {@link UntoldHosts}, not empty */
export function untoldReason(names: readonly string[]): string {
  const some = listed(names.map((name) => `"${name}"`), NAMED_MAX);
  return `the VMs of ${names.length === 1 ? "host" : "hosts"} ${some} are not known yet`;
}
