// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Backs a running guest up from a temporary snapshot, which leaves libvirt's backup job to its replication.
 * The new bitmaps begin just before the snapshot, in the files that it freezes. libvirt continues them in the
 * overlays, so after the merge they are where a backup job would have left them. The errors only give the
 * reason.
 */
import { isDefect } from "../../../diagnostics/defect.ts";
import { layersOver } from "../../../domain_xml/checks/disk_files.ts";
import { guestQemuVersion } from "../../../libvirt/running_qemu.ts";
import { hasDefect } from "../../../model/engine_defects.ts";
import { errorDetail, VirtxError } from "../../../model/error.ts";
import { type MessageLike, msg } from "../../../model/message.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { Content } from "../../../storage/content.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import type { RecordedChanges } from "../../../storage/layers.ts";
import type { VmHooks } from "../../../vm/interfaces/hooks.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type { Copy, TakenSnapshot, TemporarySnapshots } from "../../../vm/snapshots/temporary.ts";
import { jobDurationS, outlastsInterval } from "../model/job_duration.ts";
import { isComparisonDue } from "./comparison.ts";
import {
  compressionOf,
  type GuestBackupOptions,
  type GuestBackupPlan,
  type GuestDisks,
  planGuestDisks,
  type Source,
} from "./guest_backup.ts";
import type { BegunBackup } from "./native_backup.ts";

/** A disk's pool must have this share of the disk's data free, for what the guest writes meanwhile. */
const OVERLAY_SHARE = 0.1;
const VERB = "back up";

export type SnapshotBackupOptions = GuestBackupOptions & {
  readonly storage: Pick<Storage, "layers" | "room">;
  readonly hooks: Pick<VmHooks, "replicationIntervalS">;
  readonly temporarySnapshots: () => Promise<TemporarySnapshots>;
};

/** The backup has copied nothing yet, and can be made by libvirt's backup job instead. */
export class SnapshotFailed extends VirtxError {
  constructor(reason: MessageLike, cause?: unknown) {
    super("conflict", waitingReplica(reason), { cause });
  }
}

/**
 * Decides whether a backup is read from a snapshot: if its VM's replica would miss a cycle otherwise, and a
 * snapshot is possible. Needs the VM's lock.
 * @returns how the disks are copied then
 */
export async function planSnapshotBackup(
  o: SnapshotBackupOptions,
  plan: GuestBackupPlan,
  control?: Pick<OperationControl, "warn">,
): Promise<GuestDisks | undefined> {
  const intervalS = o.hooks.replicationIntervalS(plan.place.vm);
  if (intervalS === undefined) return undefined;
  const planned = await planGuestDisks(o, plan);
  // Such a disk cannot be replicated, so no cycle is waiting.
  if (planned.sources.some(({ tracked }) => tracked === undefined)) return undefined;
  const whole = await Array.fromAsync(planned.disks, async (disk) => ({
    ...disk,
    mib: await plan.dataMiB(disk),
  }));
  const compared = whole.filter(({ path }) => isComparisonDue(plan, path));
  const durationS = jobDurationS(compared, plan.bandwidthMiB) +
    jobDurationS(planned.sources, plan.bandwidthMiB);
  if (!outlastsInterval(durationS, intervalS)) return undefined;
  try {
    await onStorage(msg`its files cannot be checked`, () => requireSnapshot(o, plan, whole));
    return planned;
  } catch (error) {
    if (!(error instanceof VirtxError) || isDefect(error)) throw error;
    control?.warn(waitingReplica(errorDetail(error)));
    return undefined;
  }
}

/** @throws VirtxError why the snapshot could not be taken, read or merged */
async function requireSnapshot(
  { hypervisor, storage: { layers, room }, temporarySnapshots }: SnapshotBackupOptions,
  { place, live, paths }: GuestBackupPlan,
  disks: readonly { readonly path: string; readonly mib: number }[],
): Promise<void> {
  const qemuVersion = await guestQemuVersion(live) ?? await hypervisor.hypervisorVersion();
  if (hasDefect("qemu_mirror_deadlock", qemuVersion)) {
    throw new VirtxError("conflict", msg`its QEMU can hang in a merge (qemu_mirror_deadlock)`);
  }
  await (await temporarySnapshots()).check({ uuid: place.vm, verb: VERB, sources: paths });
  const needs = new Map<string, number>();
  for (const { path, mib } of disks) {
    await layers.content([...layersOver(live, path), path]);
    const pool = await room.poolOf(path);
    needs.set(pool, (needs.get(pool) ?? 0) + OVERLAY_SHARE * mib);
  }
  for (const [pool, mib] of needs) await room.requireSpare(pool, Math.ceil(mib));
}

/** The first half of {@link beginSnapshotBackup}: takes the quota and the room. @returns the MiB to copy */
export async function reserveSnapshotBackup(plan: GuestBackupPlan, { sources }: GuestDisks): Promise<number> {
  const totalMiB = sumMiB(sources);
  plan.charge?.(totalMiB);
  // An increment is staged before it is compressed.
  const stagedMiB = plan.compress ? sumMiB(sources.filter(({ isFull }) => !isFull)) : 0;
  await plan.requireRoom(Math.ceil(totalMiB + stagedMiB), plan.place.pool);
  return totalMiB;
}

/**
 * Takes the snapshot. Needs the VM's lock. The caller removes it, also after a failure.
 * @throws SnapshotFailed
 */
export async function beginSnapshotBackup(
  o: SnapshotBackupOptions,
  plan: GuestBackupPlan,
  planned: GuestDisks,
  reader: Copy,
  control?: OperationControl,
): Promise<BegunBackup> {
  const { store, storage } = o;
  const { place, bandwidthMiB, compress } = plan;
  const { disks, sources } = planned;
  const totalMiB = await reserveSnapshotBackup(plan, planned);
  const { snapshot, changes } = await onStorage(
    msg`it has failed`,
    () => freeze(o, plan, planned, reader, control),
  )
    .catch((error) => {
      throw reader.signal.aborted || isDefect(error) ? error : new SnapshotFailed(errorDetail(error), error);
    });
  const contents = new Map<string, Content>();
  const copies: ((signal: AbortSignal) => Promise<void>)[] = [];
  for (const [index, source] of sources.entries()) {
    const { path, base, isFull } = source;
    const content = { ...await storage.layers.content(snapshot.chains.get(path) ?? []), isUnlocked: true };
    contents.set(path, content);
    const compression = compressionOf(store, plan, source);
    const stage = compression && !isFull ? { pool: place.pool, isCoarse: false } : undefined;
    const image = await store.createImage(place, index, content.bytes, base, stage, compression);
    const ranges = changes.get(path);
    copies.push((signal) =>
      ranges
        ? image.fillRanges(content, ranges(), signal, bandwidthMiB)
        : image.fill(content, signal, bandwidthMiB)
    );
  }
  let writtenMiB = 0;
  const total = Math.ceil(totalMiB);
  return {
    disks,
    consistency: snapshot.record.consistency === "frozen" ? "frozen" : "crash",
    snapshots: contents,
    signal: snapshot.signal,
    async ended(signal) {
      plan.onJobEnded?.();
      // The size of a compressed image says nothing about how much has been read.
      if (!compress) {
        control?.follow(() => ({ done: Math.min(writtenMiB, total), total, rate: 0, timeleft: 0 }));
      }
      for (const copy of copies) await copy(signal);
      writtenMiB = total;
    },
    async watch() {
      writtenMiB = Math.max(writtenMiB, await store.writtenMiB(place));
    },
    requireUnchanged: snapshot.check,
  };
}

/** QEMU stores the bitmaps of a file when it stops writing to it, so the changes can be read from there. */
async function freeze(
  { hypervisor, storage, temporarySnapshots, fault }: SnapshotBackupOptions,
  { place, paths }: GuestBackupPlan,
  { sources, checkpoints }: GuestDisks,
  reader: Copy,
  control?: OperationControl,
): Promise<{ readonly snapshot: TakenSnapshot; readonly changes: ReadonlyMap<string, RecordedChanges> }> {
  await hypervisor.backups.track(place.vm, checkpoints);
  await fault?.("backup.tracked");
  const request = { uuid: place.vm, verb: VERB, purpose: "backup", sources: paths, control } as const;
  const snapshot = await (await temporarySnapshots()).take(request, reader);
  const changes = new Map<string, RecordedChanges>();
  for (const { path, since, bitmapFiles = [] } of sources) {
    if (since === undefined) continue;
    const recorded = await storage.layers.changes(bitmapFiles, since);
    if (!recorded) throw new VirtxError("conflict", msg`QEMU has not stored the bitmap of disk "${path}"`);
    changes.set(path, recorded);
  }
  return { snapshot, changes };
}

function waitingReplica(reason: MessageLike): MessageLike {
  return msg`its replica waits while QEMU copies the disks, because they cannot be read from a snapshot: ${reason}`;
}

function sumMiB(sources: readonly Source[]): number {
  return sources.reduce((sum, { mib }) => sum + mib, 0);
}
