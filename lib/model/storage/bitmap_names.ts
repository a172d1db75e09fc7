// SPDX-License-Identifier: GPL-2.0-or-later
/** The names of the dirty bitmaps that virtxd puts into qcow2 files. Pure. */

const PREFIX = "virtxd-";
const REPLICA_PREFIX = `${PREFIX}replica-`;

/**
 * The bitmap that begins with a backup. Each disk has its own: all but the first have their target as a
 * suffix. Versions up to 0.4 use none.
 */
export function backupBitmap(id: string, suffix?: string): string {
  return suffix === undefined ? `${PREFIX}${id}` : `${PREFIX}${id}-${suffix}`;
}

export function replicaBitmap(checkpoint: string): string {
  return `${REPLICA_PREFIX}${checkpoint}`;
}

export function isReplicaBitmap(name: string): boolean {
  return name.startsWith(REPLICA_PREFIX);
}

/** Other tools have bitmaps too, which virtxd leaves alone. */
export function isOwnBitmap(name: string): boolean {
  return /^virtxd-[\w-]+$/.test(name);
}

/** What can build on the bitmaps of a VM. */
export interface BitmapUsers {
  /** The IDs of its latest backup in each pool. */
  readonly backups: readonly string[];
  /** A replication removes its own bitmaps as it goes. */
  readonly isReplicated: boolean;
}

export function isBitmapNeeded(name: string, { backups, isReplicated }: BitmapUsers): boolean {
  return isReplicaBitmap(name) ? isReplicated : backups.some((id) => isBitmapOf(name, id));
}

export function isBitmapOf(name: string, backup: string): boolean {
  return name.startsWith(backupBitmap(backup));
}
