// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps a restic repository under S3 Object Lock.
 *
 * The bucket's default retention locks each object from its upload. But new snapshots go on using old packs,
 * `config` and `keys/`, so every current object has its lock extended before less than the full time is left.
 * Then the repository as it was at any time can be read for that long, whatever is deleted later.
 */
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { forEachConcurrently } from "../../../../std/concurrently.ts";
import { type Bucket, type ObjectVersion, S3_CONNECTIONS, S3Refusal } from "./bucket.ts";

const DAY_MS = 86_400_000;
/** A lock must last in full until the next daily pass, also if that is a day late. */
const MARGIN_MS = 2 * DAY_MS;
/** It is extended by more than that, since writes cost more than reads. */
const EXTENSION_MS = 7 * DAY_MS;
const BATCH_VERSIONS = 1_000;
const SNAPSHOTS = "snapshots/";
const CONFIG = "config";
/** All of a repository but locks/. */
const NEEDED: readonly string[] = [CONFIG, "keys/", "index/", SNAPSHOTS, "data/"];

/** What the versions say about a repository's snapshots. */
export interface SnapshotAges {
  /** The IDs of those that were uploaded within the time of the lock. */
  readonly young: ReadonlySet<string>;
  /** When such snapshots were deleted, the earliest first. Only while they can still be fetched. */
  readonly deletions: readonly number[];
}

/** @throws VirtxError conflict: the bucket does not lock new objects for that long */
export async function requireDefaultLock(bucket: Bucket, days: number): Promise<void> {
  const rule = await bucket.defaultRetention();
  if (rule?.isCompliance && rule.days >= days) return;
  const why = rule === undefined
    ? msg`the bucket has no Object Lock with a default retention`
    : rule.isCompliance
    ? msg`the bucket's default retention is only ${rule.days} days`
    : msg`the bucket's Object Lock is in governance mode, which a key can override`;
  throw new VirtxError("conflict", msg`${why}; it needs at least ${days} days in compliance mode`);
}

/**
 * Reads the lock of each needed object, and extends it if it is too short. Returns the earliest end as read
 * back, or Infinity if no object is that new.
 * @param since only objects that were uploaded since then
 */
export async function extendLocks(bucket: Bucket, days: number, since: number): Promise<number> {
  let earliest = Infinity;
  const extend = (versions: readonly ObjectVersion[]): Promise<void> =>
    forEachConcurrently(S3_CONNECTIONS, versions, async (version) => {
      const until = await extendLock(bucket, version, days);
      earliest = Math.min(earliest, until);
    });
  for (const start of NEEDED) {
    const batch: ObjectVersion[] = [];
    let isEmpty = true;
    for await (const history of bucket.histories(start)) {
      if (deletionOf(history) !== undefined) continue;
      isEmpty = false;
      // restic never replaces an object. If somebody else has, the earlier version is the one that counts.
      batch.push(...history.filter(({ isMarker, modified }) => !isMarker && modified >= since));
      if (batch.length >= BATCH_VERSIONS) await extend(batch.splice(0));
    }
    if (isEmpty && start === CONFIG) throw new VirtxError("conflict", msg`there is no repository at its URL`);
    await extend(batch);
  }
  return earliest;
}

export async function snapshotAges(bucket: Bucket, days: number): Promise<SnapshotAges> {
  const young = new Set<string>();
  const deletions: number[] = [];
  const isWithinLock = (from: number, to: number): boolean => to - from < days * DAY_MS;
  for await (const history of bucket.histories(SNAPSHOTS)) {
    const first = history.filter(({ isMarker }) => !isMarker).sort((a, b) => a.modified - b.modified)[0];
    if (first === undefined) continue;
    const deleted = deletionOf(history);
    if (!isWithinLock(first.modified, deleted ?? bucket.now)) continue;
    if (deleted === undefined) young.add(first.key.slice(SNAPSHOTS.length));
    else if (isWithinLock(deleted, bucket.now)) deletions.push(deleted);
  }
  return { young, deletions: deletions.sort((a, b) => a - b) };
}

/** When the repository was deleted, if a lock still keeps its configuration. */
export async function lockedDeletion(bucket: Bucket): Promise<number | undefined> {
  for await (const history of bucket.histories(CONFIG)) {
    for (const version of history.filter(({ key, isMarker }) => key === CONFIG && !isMarker)) {
      if (await bucket.lockedUntil(version) > bucket.now) return deletionOf(history);
    }
  }
}

async function extendLock(bucket: Bucket, version: ObjectVersion, days: number): Promise<number> {
  const full = bucket.now + days * DAY_MS;
  try {
    const before = await bucket.lockedUntil(version);
    if (before >= full + MARGIN_MS) return before;
    // Another host may have just extended it further, and then this would shorten it.
    const refusal = await bucket.lock(version, full + EXTENSION_MS).catch((error: unknown) => {
      if (error instanceof S3Refusal) return error;
      throw error;
    });
    const after = await bucket.lockedUntil(version);
    if (after >= full + MARGIN_MS) return after;
    throw refusal ?? new VirtxError("storage", msg`the server accepts a longer lock, but does not apply it`);
  } catch (error) {
    // A lifecycle rule has removed an old version since the listing.
    if (error instanceof S3Refusal && error.status === 404 && !version.isLatest) return Infinity;
    throw error;
  }
}

/** When an object was deleted by a marker. Undefined if it is there. */
function deletionOf(history: readonly ObjectVersion[]): number | undefined {
  if (!history.some(({ isLatest, isMarker }) => isLatest && isMarker)) return undefined;
  return Math.min(...history.filter(({ isMarker }) => isMarker).map(({ modified }) => modified));
}
