// SPDX-License-Identifier: GPL-2.0-or-later
import { plainImageProblem } from "../../../domain_xml/checks/disk_files.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { poolId } from "../../../model/storage/pool.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import { rangesMiB } from "../../../storage/range_copy.ts";
import { networkVolumes } from "../../../vm/attach/pool_clients.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { BACKUP_SNAPSHOT, takeNative } from "../../../vm/snapshots/native.ts";
import {
  baseOf,
  beginGuestBackup,
  compressionOf,
  type GuestBackupPlan,
  type PlannedBackupDisk,
} from "./guest_backup.ts";
import type { Content } from "../../../storage/content.ts";

/** Up to this size, counting all objects of a volume is not worth the tighter estimate. */
const SMALL_INCREMENT_MIB = 1_024;

type Options = Parameters<typeof beginGuestBackup>[0] & { readonly storage: Pick<Storage, "disks"> };

type BegunBackup = Awaited<ReturnType<typeof beginGuestBackup>> & {
  /** The volumes at the instant of the backup, by their paths. */
  readonly snapshots?: ReadonlyMap<string, Content>;
};

/**
 * Like beginGuestBackup, but volumes of network pools are read from their snapshots. So the guest never
 * waits for the backup's pool, and increments outlast crashes and migrations. They come last in the backup.
 */
export async function beginLiveBackup(
  o: Options,
  plan: GuestBackupPlan,
  control?: OperationControl,
): Promise<BegunBackup> {
  const { place, live, previous, bandwidthMiB } = plan, name = snapshotOf(place.pool, plan.id);
  const volumes = plan.paths.filter((path) => inNetworkPool(path) && !plainImageProblem(live, path));
  if (volumes.length === 0) return await beginGuestBackup(o, plan, control);
  const paths = plan.paths.filter((path) => !volumes.includes(path));
  const atInstant = (begin?: () => Promise<void>) =>
    o.freezes.whileStill(place.vm, plan.paths.length, async () => {
      await takeNative(o, volumes, name);
      await begin?.();
    }, control);
  const files = paths.length > 0
    ? await beginGuestBackup(o, { ...plan, paths, atInstant }, control)
    : undefined;
  const consistency = files?.consistency ?? await atInstant();
  const disks: PlannedBackupDisk[] = [...files?.disks ?? []], copies = files ? [files.ended] : [];
  const contents = new Map<string, Content>();
  for (const path of volumes) {
    const native = await o.storage.disks.native(path), { snapshots } = native;
    const content = await snapshots.content(path, name), disk = { path, bytes: content.bytes, tracked: path };
    const hasSnapshot = async (id: string) =>
      (await snapshots.list(path)).includes(snapshotOf(place.pool, id));
    const { why = "", base, counts } = await baseOf(o, plan, disk, disk.bytes, hasSnapshot);
    const parent = base === undefined
      ? undefined
      : previous && { name: previous.name, id: previous.manifest.id };
    const compression = compressionOf(o.store, plan, { path, base });
    // Ranges cannot be compressed as they are copied.
    const stage = compression && parent && { pool: place.pool, isCoarse: false };
    const image = await o.store.createImage(place, disks.length, disk.bytes, base, stage, compression);
    disks.push({ ...disk, parent, why, ...counts });
    contents.set(path, content);
    copies.push(async (signal) => {
      if (parent) {
        // Listed twice, because those of a large disk may not fit in memory.
        const changes = () => snapshots.changes(path, snapshotOf(place.pool, parent.id), name);
        const changedMiB = await rangesMiB(changes(), signal);
        const usedMiB = changedMiB > SMALL_INCREMENT_MIB
          ? (await native.content(path)).physicalMiB
          : Infinity;
        plan.charge?.(Math.min(usedMiB, changedMiB));
        await plan.requireRoom((stage ? 2 : 1) * Math.min(usedMiB, changedMiB), place.pool);
        return await image.fillRanges(content, changes(), signal, bandwidthMiB);
      }
      const { physicalMiB } = await native.content(path);
      plan.charge?.(physicalMiB);
      await plan.requireRoom(physicalMiB, place.pool);
      await image.fill({ ...content, physicalMiB }, signal, bandwidthMiB);
    });
  }
  const ended = async (signal: AbortSignal): Promise<void> => {
    for (const copy of copies) await copy(signal);
  };
  return { disks, consistency, ended, snapshots: contents };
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
