// SPDX-License-Identifier: GPL-2.0-or-later
import type { PairedServers } from "./feature.ts";
import { useAnswer } from "../live/answers.ts";
import { changesMade } from "../live/listed.ts";
import { Observable, useObserved } from "../live/observable.ts";
import { cluster } from "../live/store.ts";

/** An invitation is accepted on the other server, of which no event tells. */
const REFRESH_MS = 30_000;

/** Set once the features have loaded. */
export const pairing = new Observable<PairedServers | undefined>(undefined);

let known: readonly string[] = [];

/** The names of the servers outside the cluster to which this user can move VMs. */
export function pairedServers(): readonly string[] {
  return cluster.may("admin") ? known : [];
}

/** Keeps {@link pairedServers} up to date. */
export function usePairedServers(): readonly string[] {
  const feature = useObserved(pairing);
  const changes = useObserved(changesMade);
  const { value } = useAnswer(
    feature && cluster.may("admin") ? changes : undefined,
    async (signal) => await feature?.names(signal),
    { everyMs: REFRESH_MS },
  );
  known = value ?? known;
  return pairedServers();
}
