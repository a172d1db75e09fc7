// SPDX-License-Identifier: GPL-2.0-or-later
import { readTree } from "../../../domain_xml/copies/snapshots.ts";
import { longestChain } from "../../../domain_xml/devices/layers.ts";
import { readXml } from "../../../domain_xml/xml/read.ts";
import { SAFE_CHAIN_MAX } from "../../../model/storage/chain_limit.ts";
import { retained } from "../../../model/storage/retention.ts";
import { SNAPSHOTS_MAX } from "../../../model/storage/snapshot.ts";
import { named, type SnapshotRecord } from "../../../model/storage/snapshot_tree.ts";
import type { StoredJob } from "../schema/job.ts";

/** The snapshots in a definition that are recorded as this job's, the oldest first. */
export function snapshotsOf(job: StoredJob, xml: string): readonly SnapshotRecord[] {
  return named(readTree(xml)).filter((snapshot) => snapshot.job?.id === job.id);
}

/**
 * Those of them that the job no longer keeps. Its latest one is never among them.
 * @param upcoming the time of a snapshot that is about to be taken, and counts already
 */
export function expired(job: StoredJob, xml: string, upcoming?: number): readonly SnapshotRecord[] {
  const own = snapshotsOf(job, xml);
  const counted = upcoming === undefined ? own : [...own, { taken: upcoming }];
  const kept = retained<{ readonly taken: number }>(counted, job.keep, job.timezone);
  return own.slice(0, -1).filter((snapshot) => !kept.has(snapshot));
}

/** Whether one more snapshot would be too many for some libvirt. Retention then comes before it. */
export function isAtLimit(xml: string): boolean {
  return named(readTree(xml)).length >= SNAPSHOTS_MAX ||
    longestChain(readXml(xml, "domain", "kept")) >= SAFE_CHAIN_MAX;
}
