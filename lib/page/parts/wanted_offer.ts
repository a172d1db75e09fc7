// SPDX-License-Identifier: GPL-2.0-or-later
/** Lets a remedy open a dialog of another screen, whose list decides whether it is possible. */
import { go, place } from "../live/location.ts";

/** A dialog that opened any later would be a surprise. */
const PATIENCE_MS = 10_000;

interface WantedOffer {
  /** Several if the button reads differently from row to row. */
  readonly label: string | readonly string[];
  /** The ID or name of its row. Undefined for a button of the list itself. */
  readonly row: string | undefined;
}

let wanted: WantedOffer & { readonly at: URL; readonly until: number } | undefined;

export function goToOffer(path: string, offer: WantedOffer): void {
  go(path);
  wanted = { ...offer, at: place.value, until: Date.now() + PATIENCE_MS };
}

/** Returns what `find` finds for the wanted offer, at most once. */
export function claimWantedOffer<T>(find: (offer: WantedOffer) => T | undefined): T | undefined {
  const found = wanted?.at === place.value && Date.now() < wanted.until ? find(wanted) : undefined;
  if (found) wanted = undefined;
  return found;
}
