// SPDX-License-Identifier: GPL-2.0-or-later
import { plainImageProblem } from "../../../domain_xml/checks/disk_files.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { poolId } from "../../../model/storage/pool.ts";
import type { Manifest } from "../../../storage/backups/backup_manifest.ts";
import { rangesMiB } from "../../../storage/range_copy.ts";
import { networkVolumes } from "../../../vm/attach/pool_clients.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { BACKUP_SNAPSHOT, takeNative } from "../../../vm/snapshots/native.ts";
import {
  baseOf,
  beginGuestBackup,
  compressionOf,
  type DiskBase,
  type GuestBackupPlan,
  planGuestJob,
  type PlannedBackupDisk,
} from "./guest_backup.ts";
import type { Content } from "../../../storage/content.ts";

/** Up to this size, counting all objects of a volume is not worth the tighter estimate. */
const SMALL_INCREMENT_MIB = 1_024;

type Options = Parameters<typeof beginGuestBackup>[0];

/** A backup whose instant has passed. */
export interface BegunBackup {
  readonly disks: readonly PlannedBackupDisk[];
  readonly consistency: Manifest["consistency"];
  /** Resolves when the images are complete. It needs no lock. */
  readonly ended: (signal: AbortSignal) => Promise<void>;
  /** The disks that can still be read as they were at that instant, by their paths. */
  readonly snapshots?: ReadonlyMap<string, Content>;
  /** In the place of the backup's own signal, which it includes. */
  readonly signal?: AbortSignal;
  /** Called every few seconds until the backup is complete. */
  readonly watch?: () => Promise<void>;
  /** Throws if `snapshots` have changed. Call it after the last read. */
  readonly requireUnchanged?: () => Promise<void>;
}

interface BegunVolume {
  readonly disk: PlannedBackupDisk;
  /** Its snapshot. */
  readonly content: Content;
  readonly copy: (signal: AbortSignal) => Promise<void>;
}

/**
 * Like beginGuestBackup, but volumes of network pools are read from their snapshots. So the guest never
 * waits for the backup's pool, and increments outlast crashes and migrations. They come last in the backup.
 */
export async function beginLiveBackup(
  o: Options,
  plan: GuestBackupPlan,
  control?: OperationControl,
): Promise<BegunBackup> {
  const { place } = plan;
  const { volumes, paths } = bySource(plan);
  if (volumes.length === 0) return await beginGuestBackup(o, plan, control);
  const atInstant = (begin?: () => Promise<void>) =>
    o.freezes.whileStill(place.vm, plan.paths.length, async () => {
      await snapshotVolumes(o, plan, volumes);
      await begin?.();
    }, control);
  const files = paths.length > 0
    ? await beginGuestBackup(o, { ...plan, paths, atInstant }, control)
    : undefined;
  const consistency = files?.consistency ?? await atInstant();
  const disks: PlannedBackupDisk[] = [...files?.disks ?? []], copies = files ? [files.ended] : [];
  const contents = new Map<string, Content>();
  for (const path of volumes) {
    const { disk, content, copy } = await beginVolume(o, plan, path, disks.length);
    disks.push(disk);
    contents.set(path, content);
    copies.push(copy);
  }
  const ended = async (signal: AbortSignal): Promise<void> => {
    if (!files) plan.onJobEnded?.();
    for (const copy of copies) await copy(signal);
  };
  return { disks, consistency, ended, snapshots: contents };
}

/** The checks of {@link beginLiveBackup}. A volume's increment cannot be measured without a snapshot. */
export async function checkLiveBackup(
  o: Options,
  plan: GuestBackupPlan,
  control: Pick<OperationControl, "warn">,
): Promise<void> {
  const { volumes, paths } = bySource(plan);
  if (paths.length > 0) await planGuestJob(o, { ...plan, paths }, control);
  for (const path of volumes) {
    const { bytes } = await (await o.storage.disks.native(path)).content(path);
    if (!(await volumeBase(o, plan, path, bytes)).parent) await reserveWholeVolume(o, plan, path);
  }
}

/** The volumes that are read from their own snapshots, and the paths of the disks that QEMU copies. */
function bySource(
  { paths, live }: GuestBackupPlan,
): { readonly volumes: string[]; readonly paths: string[] } {
  const volumes = paths.filter((path) => inNetworkPool(path) && !plainImageProblem(live, path));
  return { volumes, paths: paths.filter((path) => !volumes.includes(path)) };
}

/** Takes the quota and the room for a full copy. @returns its size in MiB */
async function reserveWholeVolume(o: Options, plan: GuestBackupPlan, path: string): Promise<number> {
  const { physicalMiB } = await (await o.storage.disks.native(path)).content(path);
  plan.charge?.(physicalMiB);
  await plan.requireRoom(physicalMiB, plan.place.pool);
  return physicalMiB;
}

/** Takes the snapshots from which volumes are copied, and on which their next increments build. */
export async function snapshotVolumes(
  o: Options,
  plan: GuestBackupPlan,
  paths: readonly string[],
): Promise<void> {
  await takeNative(o, paths, snapshotOf(plan.place.pool, plan.id));
}

export async function volumeBase(
  o: Options,
  plan: GuestBackupPlan,
  path: string,
  bytes: number,
): Promise<DiskBase> {
  const { snapshots } = await o.storage.disks.native(path);
  return await baseOf(
    o,
    plan,
    { path, tracked: path },
    bytes,
    async ({ backup }) => (await snapshots.list(path)).includes(snapshotOf(plan.place.pool, backup)),
  );
}

/**
 * Creates the image of a volume that has its snapshot.
 * @param index its position in the backup
 * @param decided its {@link volumeBase}, if that is known
 */
export async function beginVolume(
  o: Options,
  plan: GuestBackupPlan,
  path: string,
  index: number,
  decided?: DiskBase,
): Promise<BegunVolume> {
  const { place, bandwidthMiB } = plan;
  const name = snapshotOf(place.pool, plan.id);
  const native = await o.storage.disks.native(path);
  const content = await native.snapshots.content(path, name);
  const { bytes } = content;
  const { why = "", base, parent, counts } = decided ?? await volumeBase(o, plan, path, bytes);
  const compression = compressionOf(o.store, plan, { path, base });
  // Ranges cannot be compressed as they are copied.
  const stage = compression && parent && { pool: place.pool, isCoarse: false };
  const image = await o.store.createImage(place, index, bytes, base, stage, compression);
  const copy = async (signal: AbortSignal): Promise<void> => {
    if (parent) {
      // Listed twice, because those of a large disk may not fit in memory.
      const changes = () => native.snapshots.changes(path, snapshotOf(place.pool, parent.id), name);
      const changedMiB = await rangesMiB(changes(), signal);
      const usedMiB = changedMiB > SMALL_INCREMENT_MIB ? (await native.content(path)).physicalMiB : Infinity;
      plan.charge?.(Math.min(usedMiB, changedMiB));
      await plan.requireRoom((stage ? 2 : 1) * Math.min(usedMiB, changedMiB), place.pool);
      return await image.fillRanges(content, changes(), signal, bandwidthMiB);
    }
    const physicalMiB = await reserveWholeVolume(o, plan, path);
    await image.fill({ ...content, physicalMiB }, signal, bandwidthMiB);
  };
  return { disk: { path, bytes, tracked: path, parent, why, ...counts }, content, copy };
}

/** Deletes the snapshots for a backup pool, except that of the backup with the id `kept`. May be repeated. */
export async function endNativeBackup(
  { hypervisor, storage }: Options,
  uuid: string,
  pool: string,
  kept = "",
): Promise<void> {
  for (const path of networkVolumes(await hypervisor.definition(uuid))) {
    const { snapshots } = await storage.disks.native(path);
    for (const name of await snapshots.list(path)) {
      if (name.startsWith(snapshotOf(pool, "")) && name !== snapshotOf(pool, kept)) {
        await snapshots.delete(path, name);
      }
    }
  }
}

function snapshotOf(pool: string, id: string): string {
  return `${BACKUP_SNAPSHOT}${poolId(pool).slice(0, 8)}-${id}`;
}
