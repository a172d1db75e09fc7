// SPDX-License-Identifier: GPL-2.0-or-later
/** The rules of a vault. All that its source says may be a lie, so no rule lets that delete a backup. */
import type { Anomaly } from "../../../model/storage/backup.ts";
import { isAhead } from "../../../model/storage/backup_order.ts";

export const INVITATION_PREFIX = "vxv_";

/** The settings of a new source. Times are in seconds. */
export const SOURCE_DEFAULTS = {
  keep: { daily: 30 },
  timezone: "UTC",
  every: 3_600,
  expect: 2 * 86_400,
  test: 7 * 86_400,
  bandwidth: 0,
  compress: true,
} as const;

/** A disk with less data than this is not judged: one write may be most of it. */
const JUDGED_MIN_BYTES = 1 << 20;
/** The share of its data that a VM must lose from one backup to the next for an anomaly. */
const ANOMALY_SHARE = 0.5;

/** A backup as the source knows it. */
export interface SourceBackup {
  readonly name: string;
  readonly id: string;
}

/**
 * Those of a VM's backups at the source that the vault has yet to pull, the oldest first. One that the vault
 * has pruned must not come back as its newest.
 * @param held the vault's sound ones
 */
export function pendingBackups(
  listed: readonly SourceBackup[],
  held: readonly (SourceBackup & { readonly arrived: number })[],
  now: number,
): readonly SourceBackup[] {
  const ids = new Set(held.map(({ id }) => id));
  const later = listed.slice(listed.findLastIndex(({ id }) => ids.has(id)) + 1);
  if (listed.some(({ id }) => id === held.at(-1)?.id)) return later;
  // A name from a clock that was ahead must not keep out the backups from after its correction.
  const isBefore = (name: string, other: (typeof held)[number]): boolean =>
    name <= other.name && (!isAhead(other.name, other.arrived) || isAhead(name, now));
  return later.filter(({ name }) => !held.some((other) => isBefore(name, other)));
}

/**
 * The time by which retention counts a backup. It is that of its arrival, so that no flood of backups fills
 * more than one day. Only the history from before the source was added keeps its own times.
 * @param before the same of the VM's previous backup, or 0
 */
export function countedTime(
  { taken, arrived, added, before }: Readonly<Record<"taken" | "arrived" | "added" | "before", number>>,
): number {
  return taken < added ? Math.min(arrived, Math.max(taken, before)) : arrived;
}

/** What has become of the data in a VM's previous backup, in bytes. */
export interface DataChange {
  readonly before: number;
  readonly erased: number;
  readonly overwritten: number;
}

export function anomalyIn({ before, erased, overwritten }: DataChange): Anomaly["kind"] | undefined {
  if (before < JUDGED_MIN_BYTES || erased + overwritten <= ANOMALY_SHARE * before) return undefined;
  return erased > overwritten ? "erased" : "overwritten";
}

/** Asked before a VM comes back from a vault as itself. */
export function originalWarning(source: string): string {
  return `the VM would run twice if its original still runs at "${source}"`;
}
