// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Copies the disks of a VM that is off. It reads and renews the same bitmaps and storage snapshots as the
 * backup of a guest, so either kind can build on the other. The errors only give the reason.
 */
import { bitmapFiles } from "../../../domain_xml/checks/disk_files.ts";
import { guestDisks } from "../../../domain_xml/copies/backups.ts";
import { errorDetail, ignoring, VirtxError } from "../../../model/error.ts";
import { backupBitmap, isBitmapOf } from "../../../model/storage/bitmap_names.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { version2Advice } from "../../../model/storage/qcow2_version.ts";
import { msg } from "../../../model/message.ts";
import type { NewBackupImage } from "../../../storage/backups/backup_store.ts";
import type { Content, MeasuredContent } from "../../../storage/content.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import type { RecordedChanges } from "../../../storage/layers.ts";
import { changesBetween } from "../../../storage/nbd/differences.ts";
import type { Images } from "../../../storage/nbd/images.ts";
import { rangesMiB } from "../../../storage/range_copy.ts";
import type { Original, OriginalOptions } from "../../../vm/changes/clones.ts";
import { watchSources } from "../../../vm/changes/copies.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import {
  baseOf,
  compressionOf,
  type DiskBase,
  type GuestBackupOptions,
  type GuestBackupPlan,
  type PlannedBackupDisk,
} from "./guest_backup.ts";
import { beginVolume, type BegunBackup, snapshotVolumes, volumeBase } from "./native_backup.ts";

/**
 * An increment reads all that is marked, including what the guest has discarded, while a full copy skips
 * holes. So that is made once the marks exceed this many times the data, by this many MiB.
 */
const DISCARDED_RATIO = 4;
const DISCARDED_MIB = 1_024;

type Options = GuestBackupOptions & OriginalOptions & {
  readonly storage: Pick<Storage, "contents" | "disks" | "layers">;
  readonly images: Images;
};

/** How a disk is going to be copied. */
export interface StoppedDisk extends DiskBase {
  readonly path: string;
  /** libvirt's name for it: vda. */
  readonly target: string;
  /** The file that gets the next bitmap. */
  readonly tracked: string | undefined;
  readonly content: MeasuredContent;
  /**
   * The space that its copy takes, or at most takes if it is compared. For the increment of a volume, that is
   * only known from its snapshot.
   */
  readonly mib: number;
}

/** Decides how each disk is copied. It changes nothing, and needs no lock. */
export async function planStoppedDisks(
  o: Options,
  plan: GuestBackupPlan,
  original: Original,
): Promise<readonly StoppedDisk[]> {
  const devices = guestDisks(plan.live);
  return await Array.fromAsync(await original.contents(plan.paths), async (locked, index) => {
    const content = await withoutLocks(o, locked);
    const path = plan.paths[index] ?? "";
    const { target = "", tracked } = devices.find((device) => device.path === path) ?? {};
    const disk = await planDisk(o, plan, { path, target, tracked, content, mib: content.physicalMiB });
    return await withoutNeedlessBitmap(o, plan, disk);
  });
}

/**
 * A qemu-img that hangs in the backup's pool cannot be killed, and its locks would keep the VM from starting.
 * A later writer shows in the times of the files. One that is there already is left to the locks, and so is
 * a device, which has no such times.
 */
async function withoutLocks({ store }: Options, content: MeasuredContent): Promise<MeasuredContent> {
  if (content.isDevice || content.remote) return content;
  return await store.tree.files.isLocked(content.file) === false ? { ...content, isUnlocked: true } : content;
}

/**
 * QEMU cannot revert a file with a bitmap to an internal snapshot. So a file that has such snapshots gets no
 * new bitmap, and a backup that stands alone only renews one that is there.
 */
async function withoutNeedlessBitmap(
  { storage: { layers } }: Options,
  plan: GuestBackupPlan,
  disk: StoppedDisk,
): Promise<StoppedDisk> {
  const { live, previous } = plan;
  if (disk.tracked === undefined || inNetworkPool(disk.path)) return disk;
  if (await layers.firstWithInternalSnapshots(bitmapFiles(live, disk.path))) {
    const why = disk.parent ? "" : "it has internal snapshots, so its changes are not recorded";
    return { ...disk, tracked: undefined, why };
  }
  if (!standsAlone(plan)) return disk;
  const bitmaps = await layers.bitmaps(disk.tracked).catch(ignoring("invalid", "storage"));
  const isTracked = previous && bitmaps?.some(({ name }) => isBitmapOf(name, previous.manifest.id));
  return isTracked ? disk : { ...disk, tracked: undefined };
}

/** Programs copy the files of such a backup elsewhere, and expect them to need no others. */
function standsAlone({ incremental, isScheduled }: GuestBackupPlan): boolean {
  return !incremental && !isScheduled;
}

async function planDisk(o: Options, plan: GuestBackupPlan, whole: StoppedDisk): Promise<StoppedDisk> {
  const { paths, layers } = o.storage;
  const { path, content } = whole;
  const oldFile = await paths.firstOfVersion2(bitmapFiles(plan.live, path));
  if (oldFile) return { ...whole, tracked: undefined, why: version2Advice(oldFile) };
  if (!plan.full && standsAlone(plan)) return { ...whole, why: "the VM is off" };
  if (inNetworkPool(path)) {
    const base = await volumeBase(o, plan, path, content.bytes);
    return { ...whole, ...base, mib: base.parent ? 0 : whole.mib };
  }
  let changes: RecordedChanges | undefined;
  let parts: readonly string[] = [];
  // A compressed increment is staged, and one of unknown size would need room for the disk twice.
  const canCompare = !plan.compress;
  const base = await baseOf(o, plan, whole, content.bytes, async ({ checkpoint, files }) => {
    parts = files;
    changes = await layers.changes(files, checkpoint);
    return changes !== undefined;
  }, canCompare);
  if (!base.parent || !changes) return { ...whole, ...base };
  const mib = await rangesMiB(changes());
  if (mib > DISCARDED_RATIO * whole.mib + DISCARDED_MIB) return { ...whole, why: "most of it was discarded" };
  return { ...whole, ...base, bitmapFiles: parts, mib: Math.min(mib, whole.mib) };
}

/** The first half of {@link beginStoppedBackup}: takes the quota and the room. */
export async function reserveStoppedBackup(
  { charge, compress, requireRoom, place }: GuestBackupPlan,
  disks: readonly StoppedDisk[],
): Promise<void> {
  const sum = (some: readonly StoppedDisk[]): number => some.reduce((total, { mib }) => total + mib, 0);
  // An increment is staged before it is compressed.
  const stages = compress ? disks.filter(({ parent }) => parent) : [];
  charge?.(sum(disks));
  await requireRoom(sum(disks) + sum(stages), place.pool);
}

/**
 * A tool that does not know qcow2, such as dd, leaves the bitmap as it is. That shows if a file has been
 * written to since the last backup, although no disk has recorded a change. Such a disk is compared with that
 * backup, and copied in full if it differs.
 */
export async function withUnrecordedWrites(
  { store, storage }: Options,
  { previous }: GuestBackupPlan,
  disks: readonly StoppedDisk[],
  signal: AbortSignal,
): Promise<readonly StoppedDisk[]> {
  const stamp = previous?.manifest.stamp;
  if (!previous || stamp === undefined || disks.some(({ bitmapFiles, mib }) => bitmapFiles && mib > 0)) {
    return disks;
  }
  const isUntouched = async (file: string): Promise<boolean> =>
    `,${stamp},`.includes(`,${file} ${await storage.contents.stamp(file)},`);
  return await Array.fromAsync(disks, async (disk): Promise<StoppedDisk> => {
    const { path, target, tracked, content, parent } = disk;
    const before = previous.manifest.disks.find((one) => one.path === (parent?.path ?? path));
    if (!disk.bitmapFiles || before?.bytes !== content.bytes || await isUntouched(before.tracked ?? "")) {
      return disk;
    }
    const whole = { path, target, tracked, content, mib: content.physicalMiB };
    try {
      if (await store.isIdentical(previous, before.path, content, signal)) return disk;
      return { ...whole, why: "another tool has changed it without a record" };
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind !== "conflict" || error.code === "disk_in_use") {
        throw error;
      }
      return { ...whole, why: error.message };
    }
  });
}

/** Begins the next bitmaps and snapshots. Needs the VM's lock. @returns `ended` copies, and needs no lock */
export async function beginStoppedBackup(
  o: Options,
  plan: GuestBackupPlan,
  original: Original,
  sources: readonly StoppedDisk[],
  control?: OperationControl,
): Promise<BegunBackup> {
  const { store, storage } = o;
  const { place, bandwidthMiB } = plan;
  await reserveStoppedBackup(plan, sources);
  await original.requireUnchanged();
  await snapshotVolumes(o, plan, plan.paths.filter(inNetworkPool));
  const disks: PlannedBackupDisk[] = [];
  const copies: ((signal: AbortSignal) => Promise<void>)[] = [];
  const volumeCopies: typeof copies = [];
  const snapshots = new Map<string, Content>();
  for (const [index, source] of sources.entries()) {
    const { path, content, base, parent, why = "", counts } = source;
    if (inNetworkPool(path)) {
      // A full copy has been charged above.
      const volume = await beginVolume(
        o,
        parent ? plan : { ...plan, charge: () => {} },
        path,
        index,
        source,
      );
      disks.push(volume.disk);
      snapshots.set(path, volume.content);
      volumeCopies.push(volume.copy);
      continue;
    }
    const suffix = disks.some(({ inode }) => inode !== undefined) ? source.target : undefined;
    const tracking = await beginBitmap(storage, source, backupBitmap(plan.id, suffix), control);
    // The old bitmap is read after the new one has begun, so no write can fall between them.
    const changes = await changesOf(o, plan, source);
    disks.push({
      ...{ path, bytes: content.bytes, parent, why, ...counts },
      ...tracking && { ...tracking, bitmapSuffix: suffix },
    });
    snapshots.set(path, content);
    const compression = compressionOf(store, plan, source);
    const stage = compression && parent && { pool: place.pool, isCoarse: false };
    const image = await store.createImage(place, index, content.bytes, base, stage, compression);
    copies.push((signal) => fill(image, content, changes, signal, bandwidthMiB));
  }
  // A later write shows in the files' times. Those may have changed just now, if they could not be kept.
  const requireUnchanged = await watchSources(o, place.vm, original.files, o.vms.what(place.vm, "back up"));
  const ended = async (signal: AbortSignal): Promise<void> => {
    plan.onJobEnded?.();
    // A volume replaces the reservation of space with its own.
    for (const copy of [...copies, ...volumeCopies]) await copy(signal);
    await requireUnchanged();
  };
  return { disks, consistency: "off", ended, snapshots };
}

type Changes = (signal: AbortSignal) => ReturnType<RecordedChanges>;

/** Undefined for a full copy. */
async function changesOf(
  { storage: { layers }, store, images }: Options,
  { previous }: GuestBackupPlan,
  { path, content, parent, bitmapFiles, since = "" }: StoppedDisk,
): Promise<Changes | undefined> {
  if (parent === undefined || previous === undefined) return undefined;
  if (bitmapFiles === undefined) {
    return async function* (signal) {
      yield* changesBetween(images, await store.content(previous, parent.path ?? path), content, signal);
    };
  }
  const changes = await layers.changes(bitmapFiles, since);
  if (changes === undefined) throw new VirtxError("conflict", msg`its disks were in use meanwhile`);
  return changes;
}

function fill(
  image: NewBackupImage,
  content: MeasuredContent,
  changes: Changes | undefined,
  signal: AbortSignal,
  bandwidthMiB: number | undefined,
): Promise<void> {
  return changes
    ? image.fillRanges(content, changes(signal), signal, bandwidthMiB)
    : image.fill(content, signal, bandwidthMiB);
}

/** A file that cannot be written to, for instance because a clone is reading it, is still backed up. */
async function beginBitmap(
  { layers, paths }: Options["storage"],
  { path, tracked }: StoppedDisk,
  name: string,
  control?: OperationControl,
): Promise<Pick<PlannedBackupDisk, "tracked" | "inode"> | undefined> {
  if (tracked === undefined) return undefined;
  try {
    await layers.addBitmap(tracked, name);
  } catch (error) {
    if (!(error instanceof VirtxError) || error.kind !== "storage" && error.code !== "disk_in_use") {
      throw error;
    }
    control?.warn(
      msg`disk "${path}" cannot record changes, so its next backup reads all of it: ${errorDetail(error)}`,
    );
    return undefined;
  }
  return { tracked, inode: await paths.inodeOf(tracked) };
}
