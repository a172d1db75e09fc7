// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a cluster keeps of a replica against the will of its source. A source can delete the replica, but also
 * overwrite it, drop its disks, or lower `keep`. So earlier points are held too. All times here are this
 * cluster's own: a source chooses the `taken` of its points.
 */
import { KEEP_MAX } from "./settings.ts";

export const TRASH_DAYS_MAX = 365;

const DAY_MS = 86_400_000;
/** Each point is a layer, so a longer time spreads the same number of them. */
const HOLDS_PER_PERIOD = 7;

/** How long a deletion is reported if nothing of the replica is kept. */
export const DISCARD_REPORT_MS = DAY_MS;

export interface Trash {
  readonly days: number;
  readonly now: number;
}

export const NO_TRASH: Trash = { days: 0, now: 0 };

interface Holdable {
  /** When a newer point displaced it, if it was chosen to be held. */
  readonly heldAt?: number | undefined;
}

/**
 * A point stands in for all that is displaced until the next one is held. So it stays for that interval, and
 * then for the full time.
 */
export function heldUntil({ heldAt }: Holdable, days: number): number {
  return heldAt === undefined || days === 0 ? 0 : heldAt + intervalMs(days) + days * DAY_MS;
}

/** Holds the latest point, which is about to be displaced, unless another was held within the interval. */
export function withHold<P extends Holdable>(points: readonly P[], { days, now }: Trash): readonly P[] {
  const latest = points.at(-1);
  const isCovered = points.some(({ heldAt = -Infinity }) => Math.abs(now - heldAt) < intervalMs(days));
  return days === 0 || isCovered || !latest ? points : points.with(-1, { ...latest, heldAt: now });
}

/** The latest point, those that are held, and up to `keep` before the latest as far as layers are left. */
export function keptPoints<P extends Holdable>(
  points: readonly P[],
  keep: number,
  { days, now }: Trash,
): readonly P[] {
  const kept = new Set(points.filter((point) => heldUntil(point, days) > now));
  for (const [age, point] of points.slice(-1 - keep).toReversed().entries()) {
    if (age === 0 || kept.size <= KEEP_MAX) kept.add(point);
  }
  return points.filter((point) => kept.has(point));
}

/** When a discarded replica is deleted. Without its remote, only an administrator does that. */
export function keptUntil(
  discardedAt: number,
  remote: { readonly trashDays?: number | undefined } | undefined,
): number {
  return remote ? discardedAt + (remote.trashDays ?? 0) * DAY_MS : Infinity;
}

function intervalMs(days: number): number {
  return Math.max(1, days / HOLDS_PER_PERIOD) * DAY_MS;
}
