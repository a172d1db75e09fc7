// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_REBALANCING, migrationFor } from "../model/cluster/capacity.ts";
import { asSchedule } from "../vm/queue/requester.ts";
import type { Advisor } from "./advisor.ts";
import type { DrainedHost } from "./drain/ports.ts";
import { logSetback } from "./jobs/retries.ts";

/** The name under which the migrations are recorded. */
const BY = "rebalancing";

/**
 * Carries out this host's part of a rebalancing: the moves at the beginning of the plan whose VMs are here.
 * All hosts come to the same plan, so one host acts at a time. The others find their moves first in a later
 * plan. It has no VM that is being backed up, and a move never interrupts a backup that has begun since.
 */
export async function rebalanceOnce(
  advisor: Pick<Advisor, "rebalancing">,
  host: Pick<DrainedHost, "uuid" | "departures" | "migrate" | "nameOf" | "log">,
  o: { readonly moves: number; readonly signal: AbortSignal },
): Promise<void> {
  if (host.departures().size > 0) return;
  const { moves } = await advisor.rebalancing({ ...DEFAULT_REBALANCING, moves: o.moves }, o.signal);
  for (const move of moves) {
    if (move.source !== host.uuid || o.signal.aborted) return;
    const fields = { vm: move.vm, name: move.name, target: host.nameOf(move.target), gain: move.gain };
    try {
      const { ended } = await asSchedule(() => host.migrate(move.vm, migrationFor(move), BY));
      await ended;
      host.log.info("moved a VM to rebalance the cluster", fields);
    } catch (error) {
      return logSetback(host.log, "cannot move a VM to rebalance the cluster", error, fields);
    }
  }
}
