// SPDX-License-Identifier: GPL-2.0-or-later
import { HEADERS } from "../../http/headers.ts";
import { headerText } from "../../http/respond.ts";
import type { Principal } from "../../model/access/principal.ts";
import type { Clock } from "../../std/clock.ts";
import type { Unsure } from "./unsure.ts";

/** Why answers to reads may be out of date or incomplete. */
export interface Staleness {
  /** Since when this host's data is from memory only, UTC milliseconds; undefined if it is current. */
  readonly stale: () => number | undefined;
  /** Since when there is no news of the other hosts, UTC milliseconds; undefined if there is. */
  readonly clusterStale: () => number | undefined;
  /** Why VMs may be missing from lists. */
  readonly unsure: Unsure;
}

/**
 * Says in the headers of an answer how old it is and what it may lack. An answer that is current gets none.
 * Its headers are not even touched then, since the runtime makes them on demand.
 * @param principal who gets the answer
 */
export function setStaleness(
  response: Response,
  { stale, clusterStale, unsure }: Staleness,
  clock: Clock,
  principal: Principal,
): void {
  const since = stale();
  if (since !== undefined) response.headers.set(HEADERS.stale, seconds(since, clock()));
  const clusterSince = clusterStale();
  if (clusterSince !== undefined) response.headers.set(HEADERS.clusterStale, seconds(clusterSince, clock()));
  const reason = unsure(principal);
  if (reason !== undefined) response.headers.set(HEADERS.incomplete, headerText(reason));
}

function seconds(since: number, now: number): string {
  return String(Math.max(0, Math.round((now - since) / 1000)));
}
