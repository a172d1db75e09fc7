// SPDX-License-Identifier: GPL-2.0-or-later
/** Has QEMU copy the disks of a running guest into a backup. The errors only give the reason. */
import {
  backupXml,
  type CopiedDisk,
  type GuestDisk,
  guestDisks,
} from "../../../domain_xml/copies/backups.ts";
import type { DiskCheckpoint } from "../../../libvirt/backups.ts";
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import { bitmapFiles, layersOver } from "../../../domain_xml/checks/disk_files.ts";
import { longestChain } from "../../../domain_xml/devices/layers.ts";
import { readXml } from "../../../domain_xml/xml/read.ts";
import { backupBitmap } from "../../../model/storage/bitmap_names.ts";
import { hasOnlyGrown, originAfter, whyUntrusted } from "../../../model/storage/bitmap_trust.ts";
import { whyNoChain } from "../../../model/storage/chain_limit.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import type { Manifest } from "../../../storage/backups/backup_manifest.ts";
import type {
  BackupPlace,
  BackupStore,
  Compression,
  NewBackupImage,
  StoredBackup,
} from "../../../storage/backups/backup_store.ts";
import { diskWithId } from "../../../storage/backups/pairing.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import { abortBackupJob, backupJobCheck, backupJobEnded } from "../../../vm/guest/backup_job.ts";
import type { FreezeOptions, FreezeOutcome } from "../../../vm/guest/freezes.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { diskRatesMiB } from "../model/job_duration.ts";
import { planStages, type StagedDisk, type StagingRules } from "./staging.ts";
import { FOLDED_CHAIN_MAX } from "../../../model/storage/backup.ts";
import { readGrowth } from "../../../domain_xml/copies/grown_disks.ts";
import { readMerges } from "../../../domain_xml/copies/merged_bitmaps.ts";
import { version2Advice } from "../../../model/storage/qcow2_version.ts";
import { isHostFile } from "../../../model/storage/disk_ref.ts";

export type GuestBackupOptions = FreezeOptions & {
  readonly hypervisor: Hypervisor;
  readonly store: BackupStore;
  readonly storage: Pick<Storage, "disks" | "paths">;
};

/** A disk as the manifest will have it, before its file is measured. */
export type PlannedBackupDisk = Omit<Manifest["disks"][number], "length" | "physical">;

/** How a disk of a guest is going to be copied. */
export type Source = StagedDisk & Omit<CopiedDisk, "file"> & Pick<DiskBase, "base" | "bitmapFiles"> & {
  /** What the bitmap marks, with what the guest has discarded. Undefined for a full copy. */
  readonly changedMiB: number | undefined;
};

/** `disks` and `sources` are in the same order. */
export interface GuestDisks {
  readonly disks: readonly PlannedBackupDisk[];
  readonly sources: readonly Source[];
  /** Those that begin with this backup. */
  readonly checkpoints: readonly DiskCheckpoint[];
}

/** What the copy of a disk builds on, or why it has to be complete. */
export interface DiskBase extends Partial<Pick<PlannedBackupDisk, "parent" | "why">> {
  /** The file in that backup. */
  readonly base?: string | undefined;
  /** The checkpoint that began with that backup. */
  readonly since?: string | undefined;
  /** For the increment of a file: those that have a part of its bitmap. Without them, it is compared. */
  readonly bitmapFiles?: readonly string[] | undefined;
  readonly counts?: Pick<PlannedBackupDisk, "increments" | "uncompared"> | undefined;
}

/** A disk's record of its changes since a backup. */
interface ChangeRecord {
  /** The ID of that backup. */
  readonly backup: string;
  readonly checkpoint: string;
  /** Those that must have a part of it, the top first. */
  readonly files: readonly string[];
}

/** What is to be copied. */
export interface GuestBackupPlan extends StagingRules {
  readonly place: BackupPlace & Pick<Manifest, "follows">;
  readonly id: string;
  readonly live: string;
  readonly paths: readonly string[];
  /** The IDs of the disks, by their paths. A disk that only the guest has, has none. */
  readonly ids: ReadonlyMap<string, string | undefined>;
  /** The latest backup in the pool. */
  readonly previous: StoredBackup | undefined;
  readonly full?: boolean | undefined;
  readonly incremental?: boolean | undefined;
  /** The most backups in a chain that is not folded. */
  readonly chainMax: number;
  readonly isScheduled?: boolean | undefined;
  /** Every so many backups, one is full. 0: never. */
  readonly fullEvery?: number | undefined;
  /** Every so many increments, one is compared with its disk. */
  readonly compareEvery?: number | undefined;
  /** MiB/s for all disks together. */
  readonly bandwidthMiB?: number | undefined;
  /** Runs `begin` at the instant that the backup shows. Default: with the file systems frozen. */
  readonly atInstant?: (begin: () => Promise<void>) => Promise<FreezeOutcome>;
  /** Called once the backup no longer needs libvirt's backup job, of which a guest has only one. */
  readonly onJobEnded?: () => void;
  readonly dataMiB: (disk: PlannedBackupDisk) => Promise<number>;
}

/** Decides how each disk is copied. It changes nothing. Needs the VM's lock. */
export async function planGuestDisks(o: GuestBackupOptions, plan: GuestBackupPlan): Promise<GuestDisks> {
  const { hypervisor, store } = o;
  const { place, id, live, paths } = plan;
  const images = longestChain(readXml(live, "domain", "kept"), paths);
  const tooLong = whyNoChain(images, hypervisor.libvirtVersion);
  if (tooLong) throw new VirtxError("conflict", msg`a disk has ${images} layers, but ${tooLong}`);
  const disks: PlannedBackupDisk[] = [], sources: Source[] = [];
  const checkpoints: DiskCheckpoint[] = [];
  for (const path of paths) {
    const found = guestDisks(live).find((one) => one.path === path);
    if (found === undefined) throw new VirtxError("conflict", msg`the guest lacks disk "${path}"`);
    const oldFile = await o.storage.paths.firstOfVersion2(bitmapFiles(live, path));
    // A disk that only the guest has would take the bitmap along when it leaves the VM.
    const disk = oldFile || !plan.ids.has(path) ? { ...found, tracked: undefined } : found;
    const bytes = await hypervisor.diskCapacity(place.vm, disk.target);
    const { why = "", base, parent, since, bitmapFiles: parts, counts }: DiskBase = oldFile
      ? { why: version2Advice(oldFile) }
      : await baseInGuest(o, plan, found, bytes);
    const inode = disk.tracked === undefined ? undefined : await o.storage.paths.inodeOf(disk.tracked);
    const bitmapSuffix = disk.tracked && checkpoints.length > 0 ? disk.target : undefined;
    if (disk.tracked) checkpoints.push({ name: backupBitmap(id, bitmapSuffix), disk: disk.target });
    const planned = { path, bytes, parent, why, tracked: disk.tracked, inode, bitmapSuffix, ...counts };
    const pool = store.poolOf(path);
    const changed = since ? await hypervisor.backups.changedBytes(place.vm, since, disk.target) : undefined;
    const changedMiB = changed === undefined ? undefined : changed / 2 ** 20;
    // The bitmap also has what the guest has discarded, which takes no space.
    const mib = Math.min(await plan.dataMiB(planned), changedMiB ?? Infinity);
    disks.push(planned);
    sources.push({ ...disk, pool, bytes, mib, changedMiB, base, since, bitmapFiles: parts, isFull: !parent });
  }
  return { disks, sources, checkpoints };
}

/** The first half of {@link beginGuestBackup}: plans the disks, and takes their quota and room. */
export async function planGuestJob(
  o: GuestBackupOptions,
  plan: GuestBackupPlan,
  control?: Pick<OperationControl, "warn">,
): Promise<GuestDisks & Awaited<ReturnType<typeof planStages>>> {
  const planned = await planGuestDisks(o, plan);
  plan.charge?.(planned.sources.reduce((sum, { mib }) => sum + mib, 0));
  return { ...planned, ...await planStages(planned.sources, plan, (text) => control?.warn(text)) };
}

/** Begins the job. Needs the VM's lock. @returns `ended` waits for the job, and needs no lock */
export async function beginGuestBackup(
  o: GuestBackupOptions,
  plan: GuestBackupPlan,
  control?: OperationControl,
) {
  const { store } = o;
  const { place } = plan;
  const { disks, sources, checkpoints, stages, requireReserve } = await planGuestJob(o, plan, control);
  const copied: (Source & NewBackupImage)[] = [];
  for (const [index, disk] of sources.entries()) {
    const compression = stages[index] && compressionOf(store, plan, disk);
    const image = await store.createImage(place, index, disk.bytes, disk.base, stages[index], compression);
    copied.push({ ...disk, ...image });
  }
  const since = copied.flatMap(({ since: name, target: disk }) => name ? [{ name, disk }] : []);
  const begin = () => beginGuestCopy(o, plan, copied, checkpoints, since);
  const copyEnded = guestCopyWaiter(o, plan, requireReserve, control);
  const consistency = await (plan.atInstant?.(begin) ?? o.freezes.whileFrozen(place.vm, begin, control));
  const ended = async (signal: AbortSignal) => {
    await copyEnded(signal);
    plan.onJobEnded?.();
    // Compressing takes longer than QEMU's copy, whose last figure would say that all is done.
    if (plan.compress) control?.follow(() => undefined);
    for (const disk of copied) await disk.unstage(signal, plan.bandwidthMiB);
  };
  return { disks, consistency, ended };
}

async function baseInGuest(
  o: GuestBackupOptions,
  plan: GuestBackupPlan,
  disk: GuestDisk,
  bytes: number,
): Promise<DiskBase> {
  const { hypervisor, storage } = o;
  let parts: readonly string[] = [];
  const base = await baseOf(o, plan, disk, bytes, ({ checkpoint, files }) => {
    parts = files;
    return hypervisor.backups.hasTracked(plan.place.vm, checkpoint, disk.target);
  });
  if (!base.parent) return base;
  // QEMU only combines the bitmaps of layers that have one size.
  for (const layer of parts.slice(1)) {
    if ((await storage.disks.measure(layer)).capacity !== bytes) {
      return { why: "it has grown since a snapshot" };
    }
  }
  return { ...base, bitmapFiles: parts };
}

/** Undefined unless the plan asks for it. */
export function compressionOf(
  store: BackupStore,
  { compress, isOffsite, previous, ids }: GuestBackupPlan,
  { path, base }: { readonly path: string; readonly base?: string | undefined },
): Compression | undefined {
  if (!compress) return undefined;
  const pathBefore = previous && diskWithId(previous, ids.get(path) ?? "")?.path || path;
  return {
    isOrdered: isOffsite,
    below: base && previous ? () => store.content(previous, pathBefore) : undefined,
  };
}

/** Begins libvirt's job, and limits its rate at once: libvirt can only begin one without a limit. */
export async function beginGuestCopy(
  { hypervisor }: Pick<GuestBackupOptions, "hypervisor">,
  { place, bandwidthMiB = 0 }: GuestBackupPlan,
  copied: readonly (CopiedDisk & { readonly bytes: number })[],
  checkpoints: readonly DiskCheckpoint[] = [],
  since: readonly DiskCheckpoint[] = [],
): Promise<void> {
  await hypervisor.backups.begin(place.vm, backupXml(copied), checkpoints, since);
  for (const [{ target }, rateMiB] of diskRatesMiB(copied, bandwidthMiB)) {
    await hypervisor.backups.limit(place.vm, target, rateMiB * 2 ** 20);
  }
}

/** Call it before the job begins. The result waits until the job has succeeded. */
export function guestCopyWaiter(
  { hypervisor, store }: GuestBackupOptions,
  { place, live }: GuestBackupPlan,
  requireReserve: () => Promise<void>,
  control?: OperationControl,
): (signal: AbortSignal) => Promise<void> {
  const requireSuccess = backupJobCheck(hypervisor, place.vm, live);
  return async (signal) => {
    await store.guard(
      place,
      (signal) => backupJobEnded(hypervisor, place.vm, signal, control, requireReserve, store.stallMs),
      signal,
    );
    await requireSuccess();
  };
}

/**
 * Ends the job, if it still runs. Of the checkpoints of this backup and the previous one, a guest only keeps
 * the bitmaps of the latest complete one. Needs the VM's lock.
 */
export async function endGuestBackup(
  { hypervisor }: Pick<GuestBackupOptions, "hypervisor">,
  uuid: string,
  { id, previous }: { readonly id: string; readonly previous?: string | undefined },
  isComplete: boolean,
): Promise<void> {
  const isActive = await hypervisor.isActive(uuid);
  if (isActive) await abortBackupJob(hypervisor, uuid);
  const targets = trackedTargets(guestDisks(await hypervisor.liveXml(uuid)));
  const drop = async (backup: string, withBitmaps: boolean): Promise<void> => {
    await hypervisor.backups.drop(uuid, backupBitmap(backup), withBitmaps ? targets : []);
    for (const target of targets) {
      await hypervisor.backups.drop(uuid, backupBitmap(backup, target), withBitmaps ? [target] : []);
    }
  };
  await drop(id, isActive && !isComplete);
  if (previous) await drop(previous, isActive && isComplete);
}

/**
 * Applies the rules for an increment, for guests and stopped VMs alike.
 * @param canCompare whether the changes can be found without a bitmap, if the previous backup has begun none
 */
export async function baseOf(
  { hypervisor, store, storage }: GuestBackupOptions,
  { place, live, ids, previous, full, chainMax, isScheduled, fullEvery }: GuestBackupPlan,
  { path, tracked }: Omit<GuestDisk, "target">,
  bytes: number,
  isUnbroken: (record: ChangeRecord) => Promise<boolean>,
  canCompare: boolean = false,
): Promise<DiskBase> {
  const id = ids.get(path);
  const before = previous && id !== undefined ? diskWithId(previous, id) : undefined;
  if (full) return { why: "that was asked for" };
  if (tracked === undefined) return { why: "only qcow2 files record their changes" };
  if (previous === undefined || before === undefined) return { why: "there is no backup to build on" };
  // Whoever restores by hand relies on the names of a chain being in order.
  if (previous.name > place.name) return { why: `backup ${previous.name} is dated in the future` };
  // A chain is also followed by path. Only an adoption or its undo keeps the file, as the bitmap proves.
  if (before.path !== path && isHostFile(before.path) === isHostFile(path)) {
    return { why: "its path has changed" };
  }
  const definition = await hypervisor.definition(place.vm);
  if (before.bytes !== bytes && !hasOnlyGrown(readGrowth(definition).get(path) ?? [], before.bytes, bytes)) {
    return { why: "its size has changed" };
  }
  try {
    const chain = await store.chain(previous, before.path);
    const manifests = chain.map(({ backup }) => backup.manifest);
    // A manual backup must not make a job's chain start anew. Files without checksums are never folded.
    const isFolded = manifests.every(({ checksums }) => checksums) &&
      (isScheduled || manifests.some(({ scheduled, job }) => scheduled || job));
    if (chain.length >= (isFolded ? FOLDED_CHAIN_MAX : chainMax)) {
      return { why: `the last ${chain.length} backups build on each other` };
    }
    const { increments = chain.length - 1, uncompared = increments } = before;
    const counts = { increments: increments + 1, uncompared: uncompared + 1 };
    if (fullEvery && counts.increments >= fullEvery) return { why: `its job has --full-every ${fullEvery}` };
    const began = before.tracked === undefined ? undefined : { file: before.tracked, inode: before.inode };
    const merged = originAfter(readMerges(definition), {
      checkpoint: previous.manifest.id,
      origin: began,
    });
    const origin = merged?.file === before.path ? { ...merged, file: path } : merged;
    const layers = [...layersOver(live, path), path];
    const files = layers.slice(0, layers.indexOf(origin?.file ?? "") + 1);
    const since = backupBitmap(previous.manifest.id, before.bitmapSuffix);
    const isCompared = canCompare && began === undefined && previous.manifest.consistency === "off";
    const why = chain.find(({ doubt }) => doubt)?.doubt ??
      (isCompared ? undefined : await whyUntrusted(
        { checkpoint: previous.manifest.id, origin },
        {
          chain: layers,
          inodeOf: (file) => storage.paths.inodeOf(file),
          hasBitmap: (backup) => isUnbroken({ backup, checkpoint: since, files }),
        },
      ));
    if (why !== undefined) return { why };
    const parent = {
      name: previous.name,
      id: previous.manifest.id,
      ...before.path !== path && { path: before.path },
    };
    return { base: chain[0]?.file ?? "", parent, since, counts };
  } catch (error) {
    if (error instanceof VirtxError && error.kind === "conflict") return { why: error.message };
    throw error;
  }
}

function trackedTargets(disks: readonly GuestDisk[]): readonly string[] {
  return disks.filter(({ tracked }) => tracked !== undefined).map(({ target }) => target);
}
