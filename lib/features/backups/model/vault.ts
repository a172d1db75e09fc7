// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The rules of a vault, with vault_guard.ts and vault_retention.ts. All that its source says may be a lie, so
 * no rule lets that delete a backup.
 */
import { isAhead } from "../../../model/storage/backup_order.ts";
import { isTrusted, type JudgedDisk, type Verdict } from "../../../model/storage/backup_verdict.ts";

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

/** The longest pause between a VM's backups for which a vault takes the source's word, in seconds. */
export const PAUSE_MAX_S = 32 * 86_400;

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
 * One step of the search for the latest good copy of each disk, which goes from the newest backup back.
 * @param lacking the disks that are still sought; undefined before any backup is chosen
 * @returns those that remain if this backup is chosen, or undefined if it is of no use
 */
export function lackingAfter(
  { state, disks }: Verdict,
  lacking: readonly JudgedDisk[] | undefined,
): readonly JudgedDisk[] | undefined {
  const copies = disks.filter((disk) => disk.state === "complete");
  const remaining = (lacking ?? disks).filter(({ id, path }) =>
    !copies.some((copy) => id && copy.id ? copy.id === id : copy.path === path)
  );
  return isTrusted(state) && remaining.length !== lacking?.length ? remaining : undefined;
}

/**
 * When it becomes a problem that no backup of a VM has arrived.
 * @param since when the last one did
 * @param due when the source has said that the next one is due, or 0
 */
export function overdueAt(
  { since, due }: Readonly<Record<"since" | "due", number>>,
  expectS: number,
): number {
  return expectS === 0 ? Infinity : Math.max(since + 1_000 * expectS, due + 1_000 * expectS / 2);
}
