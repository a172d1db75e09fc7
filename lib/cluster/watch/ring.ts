// SPDX-License-Identifier: GPL-2.0-or-later
import { SetDigest } from "../replication/digest.ts";

/** A host's place in the ring. */
export interface RingPlace {
  readonly uuid: string;
  /**
   * Whether the host watches others. Hosts of the prototype do not, nor does one that
   * does not answer.
   */
  readonly watches: boolean;
}

/** The number of hosts that watch each one. */
export const WATCHERS = 3;

/** The maximum number of hosts that one host watches. It matters if few hosts can watch. */
const WATCHED_MAX = 24;

/**
 * Determines which hosts a host watches. All hosts form a ring, in an order that is the same everywhere and
 * independent of their names and places. Each is watched by the nearest three before it that watch others. So
 * each host is always watched, in a cluster of any size, and without coordination. (With random choice a host
 * would sometimes be left out for a while, and a round through all would take too long with a thousand
 * hosts.)
 *
 * @returns their UUIDs, the nearest first
 */
export function watchedBy(self: string, hosts: Iterable<RingPlace>): readonly string[] {
  const ring = [...hosts].filter(({ uuid }) => uuid !== self).map((host) => ({
    ...host,
    at: placeOf(host.uuid),
  }));
  const own = placeOf(self);
  const isAfter = ({ at }: { readonly at: string }) => at > own;
  ring.sort((a, b) => Number(isAfter(b)) - Number(isAfter(a)) || (a.at < b.at ? -1 : 1));
  const watched: string[] = [];
  let between = 0;
  for (const { uuid, watches } of ring) {
    if (between >= WATCHERS || watched.length >= WATCHED_MAX) break;
    watched.push(uuid);
    if (watches) between++;
  }
  return watched;
}

function placeOf(uuid: string): string {
  const digest = new SetDigest();
  digest.toggle(uuid);
  return digest.toString() + uuid;
}
