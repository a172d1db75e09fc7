// SPDX-License-Identifier: GPL-2.0-or-later
import type { Replica } from "../../../model/api.gen.ts";

export interface SitePromotion {
  readonly promoted: readonly Replica[];
  /** What is left out, and why. */
  readonly notes: readonly string[];
  /** False if a VM is left out that may still exist at the source. */
  readonly isComplete: boolean;
}

/** Chooses among the replicas from one remote, when all of its VMs are taken over. */
export function planSitePromotion(replicas: readonly Replica[]): SitePromotion {
  const deleted = replicas.filter(({ sourcestate }) => sourcestate === "deleted");
  const discarded = replicas.filter(({ sourcestate, discarded }) => sourcestate !== "deleted" && discarded);
  const existing = replicas.filter(({ sourcestate, discarded }) => sourcestate !== "deleted" && !discarded);
  // Only one can have the name here, and the source may have been lost before it could report a deletion.
  const older = new Set(
    Map.groupBy(existing, ({ name }) => name).values()
      .flatMap((namesakes) => namesakes.toSorted((a, b) => b.synced - a.synced).slice(1)),
  );
  const note = (why: string) => ({ name, uuid }: Replica): string => `${name} (${uuid}) is left out: ${why}.`;
  return {
    promoted: existing.filter((replica) => !older.has(replica)),
    notes: [
      ...deleted.map(note("it was deleted at its source")),
      ...discarded.map(note("its source has ended the replication; promote it by name")),
      ...[...older].map(note("a replica with newer data has its name; promote it under another name")),
    ],
    isComplete: older.size + discarded.length === 0,
  };
}

/** The field of a promotion that leaves a stopped VM off. Hosts that list no state would refuse it. */
export function keepingStopped({ sourcestate }: Replica): { readonly keep_stopped?: true } {
  return sourcestate === undefined ? {} : { keep_stopped: true };
}
