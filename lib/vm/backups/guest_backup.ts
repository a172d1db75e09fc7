// SPDX-License-Identifier: GPL-2.0-or-later
/** Has QEMU copy the disks of a running guest into a backup. The errors only give the reason. */
import { backupXml, type CopiedDisk, type GuestDisk, guestDisks } from "../../domain_xml/backups.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import { JobOperation, JobType } from "../../libvirt/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { layersOver } from "../../domain_xml/disk_files.ts";
import { VirtxError } from "../../model/error.ts";
import { delay } from "../../std/delay.ts";
import type { Manifest } from "../../storage/backup_manifest.ts";
import type { BackupPlace, BackupStore, StoredBackup } from "../../storage/backup_store.ts";
import { type FreezeOptions, whileFrozen } from "../guest/freezes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { type Stage, stagingPools, unlessPoolHangs } from "./staging.ts";

/** How often libvirt is asked whether the copy is ready: soon at first, because most are small. */
const FIRST_LOOK_MS = 20, LOOK_MS = 250;

/**
 * QEMU records every hole of a full copy. That costs more than the data in a disk of at least this size, and
 * this many times its data. Pull mode could skip holes, but crashes QEMU 7.2 (platform-notes.md).
 */
const SPARSE_MIN_MIB = 16_384, SPARSE_RATIO = 500;
/** How much 64 KiB of scattered data grow in a scratch image. */
const SCRATCH_GROWTH = 32;
/** The least bytes per second of a limited disk, so that a small one beside a huge one still advances. */
const SLOWEST = 2 ** 20;

type Options = FreezeOptions & { readonly hypervisor: Hypervisor; readonly store: BackupStore };

/** A disk as the manifest will have it, before its file is measured. */
export type PlannedBackupDisk = Omit<Manifest["disks"][number], "length" | "physical">;

/** What is to be copied. */
export interface GuestBackupPlan {
  readonly place: BackupPlace;
  readonly id: string;
  readonly live: string;
  readonly paths: readonly string[];
  /** The latest backup in the pool. */
  readonly previous: StoredBackup | undefined;
  /** The most backups in a chain. 1 asks for a full backup. */
  readonly chainMax: number;
  /** MiB/s for all disks together. */
  readonly bandwidthMiB?: number | undefined;
  /** Whether it may be uploaded. */
  readonly isOffsite: boolean;
  /** By default in the backup's pool. @throws VirtxError no_space */
  readonly requireRoom: (mib: number, pool?: string) => Promise<void>;
  readonly dataMiB: (disk: PlannedBackupDisk) => Promise<number>;
}

/** The name of the checkpoint that begins with a backup. */
function checkpointOf(id: string): string {
  return `virtxd-${id}`;
}

/** Begins the job. Needs the VM's lock. @returns `ended` waits for the job, and needs no lock */
export async function beginGuestBackup(o: Options, plan: GuestBackupPlan, control?: OperationControl) {
  const { hypervisor, store } = o;
  const { place, id, live, paths, previous } = plan;
  const [disks, copied]: [PlannedBackupDisk[], CopiedDisk[]] = [[], []];
  for (const [index, path] of paths.entries()) {
    const disk = guestDisks(live).find((one) => one.path === path);
    if (disk === undefined) throw new VirtxError("conflict", `the guest lacks disk "${path}"`);
    const bytes = await hypervisor.diskCapacity(place.vm, disk.target);
    const { why = "", base } = await baseOf(o, plan, disk, bytes);
    const parent = base === undefined
      ? undefined
      : previous && { name: previous.name, id: previous.manifest.id };
    const file = await unlessPoolHangs(
      store,
      place.pool,
      undefined,
      () => store.createImage(place, index, bytes, base),
    );
    disks.push({ path, bytes, parent, why, tracked: disk.tracked });
    copied.push({ ...disk, file, since: parent && checkpointOf(parent.id) });
  }
  const sparse = await sparseDisks(plan, disks), scratched: string[] = [];
  const stages = await stagesOf(o, plan, disks, sparse), staged: (readonly [string, CopiedDisk])[] = [];
  const staging = await stagingPools(stages, plan.requireRoom, (text) => control?.warn(text));
  for (const [index, disk] of copied.entries()) {
    const { bytes } = sparse.find(({ path }) => path === disk.path) ?? {};
    const pool = store.poolOf(disk.path);
    if (staging.has(pool)) {
      const file = await store.createStage(
        pool,
        place.vm,
        index,
        disks[index]?.bytes ?? 0,
        bytes !== undefined,
      );
      copied[index] = { ...disk, file };
      staged.push([file, disk]);
      continue;
    }
    if (bytes === undefined) continue;
    copied[index] = { ...disk, file: await store.createScratch(disk.file, bytes) };
    scratched.push(disk.file);
  }
  const checkpoint = { name: checkpointOf(id), disks: trackedTargets(copied) };
  const [since] = copied.flatMap(({ since: name, target: disk }) => name ? [{ name, disk }] : []);
  const begin = () => hypervisor.backups.begin(place.vm, backupXml(copied), checkpoint, since);
  const pid = hypervisor.qemuPid(place.vm, libvirtName(live));
  const consistency = await whileFrozen(o, place.vm, begin, control);
  const ended = async (signal: AbortSignal) => {
    const share = (plan.bandwidthMiB ?? 0) * 2 ** 20 / disks.reduce((sum, { bytes }) => sum + bytes, 0);
    for (const [index, { target }] of share > 0 ? copied.entries() : []) {
      await hypervisor.backups.limit(place.vm, target, Math.max(SLOWEST, share * (disks[index]?.bytes ?? 0)));
    }
    await jobEnded(hypervisor, place.vm, signal, control, staging.requireReserve);
    const job = await hypervisor.migrations.completed(place.vm);
    const isSameGuest = hypervisor.qemuPid(place.vm, libvirtName(live)) === pid;
    if (isSameGuest && job?.operation === JobOperation.backup && job.type === JobType.completed) {
      for (const [stage, { file, since }] of staged) {
        await store.unstage(stage, file, since !== undefined, signal, plan.bandwidthMiB);
      }
      for (const file of scratched) await store.compact(file, signal);
      for (const [index, disk] of plan.isOffsite ? disks.entries() : []) {
        const isOrdered = sparse.includes(disk) || staging.has(store.poolOf(disk.path));
        if (disk.parent || isOrdered) continue;
        if (await plan.requireRoom(await plan.dataMiB(disk)).then(() => true, () => false)) {
          await store.reorder(place, index, disk.bytes, signal, plan.bandwidthMiB);
        } else control?.warn(`the pool has no room to reorder ${disk.path}, so its upload will be larger`);
      }
      return;
    }
    throw new VirtxError(
      "storage",
      `QEMU has stopped copying: ${job?.error ?? "the guest or its job has ended"}`,
    );
  };
  return { disks, consistency, ended };
}

/**
 * Ends the job, if it still runs. Of the checkpoints of this backup and the previous one, only the bitmaps of
 * the latest complete one stay. Needs the VM's lock.
 */
export async function endGuestBackup(
  { hypervisor }: Pick<Options, "hypervisor">,
  uuid: string,
  { id, previous }: { readonly id: string; readonly previous?: string | undefined },
  isComplete: boolean,
): Promise<void> {
  const isActive = await hypervisor.isActive(uuid);
  if (isActive && (await hypervisor.job(uuid))?.operation === JobOperation.backup) {
    await hypervisor.migrations.abort(uuid);
    await jobEnded(hypervisor, uuid, AbortSignal.timeout(60_000));
  }
  const targets = isActive ? trackedTargets(guestDisks(await hypervisor.liveXml(uuid))) : [];
  await hypervisor.backups.drop(uuid, checkpointOf(id), isComplete ? [] : targets);
  if (previous) await hypervisor.backups.drop(uuid, checkpointOf(previous), isComplete ? targets : []);
}

/**
 * Requires room for the full copies; how much has changed in other disks is not known. Returns those that
 * are almost empty, if their scratch images fit as well.
 */
async function sparseDisks(
  { dataMiB, requireRoom }: GuestBackupPlan,
  disks: readonly PlannedBackupDisk[],
): Promise<readonly PlannedBackupDisk[]> {
  const sparse: PlannedBackupDisk[] = [];
  let total = 0, scratch = 0;
  for (const disk of disks.filter(({ parent }) => parent === undefined)) {
    const mib = await dataMiB(disk);
    total += mib;
    if (disk.bytes / 2 ** 20 < Math.max(SPARSE_MIN_MIB, SPARSE_RATIO * mib)) continue;
    sparse.push(disk);
    scratch += SCRATCH_GROWTH * mib;
  }
  if (sparse.length > 0 && await requireRoom(total + scratch).then(() => true, () => false)) return sparse;
  await requireRoom(total);
  return [];
}

/** What staging would take for the disks outside the backup's pool. */
async function stagesOf(
  { hypervisor, store }: Options,
  { place, live, dataMiB }: GuestBackupPlan,
  disks: readonly PlannedBackupDisk[],
  sparse: readonly PlannedBackupDisk[],
): Promise<readonly Stage[]> {
  const stages: Stage[] = [];
  for (const { path, target } of guestDisks(live)) {
    const disk = disks.find((one) => one.path === path), pool = store.poolOf(path);
    if (disk === undefined || pool === place.pool) continue;
    const changed = disk.parent &&
      await hypervisor.backups.changedBytes(place.vm, checkpointOf(disk.parent.id), target);
    const mib = changed === undefined ? await dataMiB(disk) : changed / 2 ** 20;
    // The tables of qcow2 take up to 128 MiB for each TiB.
    stages.push({ pool, mib: sparse.includes(disk) ? SCRATCH_GROWTH * mib : mib + disk.bytes / 2 ** 33 });
  }
  return stages;
}

/** The file on which the copy of a disk builds, or why it has to be complete. */
async function baseOf(
  { hypervisor, store }: Options,
  { place, live, previous, chainMax }: GuestBackupPlan,
  { path, target, tracked }: GuestDisk,
  bytes: number,
): Promise<{ readonly why?: string; readonly base?: string }> {
  const before = previous?.manifest.disks.find((disk) => disk.path === path);
  if (chainMax === 1) return { why: "that was asked for" };
  if (tracked === undefined) return { why: "only qcow2 files record their changes" };
  if (previous === undefined || before === undefined) return { why: "there is no backup to build on" };
  if (before.tracked === undefined) return { why: "its changes were not recorded after the last backup" };
  if (before.bytes !== bytes) return { why: "its size has changed" };
  // The first part of the bitmap has gone with that file, and libvirt would not notice it.
  if (![...layersOver(live, path), path].includes(before.tracked)) {
    return { why: "a snapshot was deleted or reverted" };
  }
  try {
    const chain = await store.chain(previous, path);
    if (chain.length >= chainMax) return { why: `the last ${chain.length} backups build on each other` };
    return await hypervisor.backups.hasTracked(place.vm, checkpointOf(previous.manifest.id), target)
      ? { base: chain[0]?.file ?? "" }
      : { why: "its record of changes is lost, as after a crash or a snapshot" };
  } catch (error) {
    if (error instanceof VirtxError && error.kind === "conflict") return { why: error.message };
    throw error;
  }
}

async function jobEnded(
  hypervisor: Hypervisor,
  uuid: string,
  signal: AbortSignal,
  control?: OperationControl,
  check?: () => Promise<void>,
) {
  for (let ms = FIRST_LOOK_MS;; ms = Math.min(2 * ms, LOOK_MS)) {
    const job = await hypervisor.job(uuid).catch(async (error) => {
      throw await hypervisor.isActive(uuid) ? error : new VirtxError("conflict", "the guest has ended");
    });
    if (job?.operation !== JobOperation.backup) return;
    const [done = 0, total = 0] = [job.dataProcessed, job.dataTotal].map((bytes = 0) =>
      Math.ceil(bytes / 2 ** 20)
    );
    control?.follow(() => ({ done, total, rate: 0, timeleft: 0 }));
    if (signal.aborted) {
      throw signal.reason instanceof VirtxError
        ? signal.reason
        : new VirtxError("timeout", "its job does not end");
    }
    await check?.();
    await delay(ms);
  }
}

function trackedTargets(disks: readonly GuestDisk[]): readonly string[] {
  return disks.filter(({ tracked }) => tracked !== undefined).map(({ target }) => target);
}
