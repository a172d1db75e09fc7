// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Checks a chain of increments against its disk. A guest runs one backup job at a time, so QEMU first copies
 * the whole disk to a stage, and then makes the increment as usual. That has every write since the previous
 * backup, so the increment on top of the copy is the disk at the instant of the new backup.
 */
import { guestDisks } from "../../../domain_xml/copies/backups.ts";
import { orRefusal, VirtxError } from "../../../model/error.ts";
import { mention, msg } from "../../../model/message.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import type { Stage } from "../../../storage/backups/backup_store.ts";
import { diskFile } from "../../../storage/backups/layout.ts";
import type { Content } from "../../../storage/content.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import {
  beginGuestCopy,
  type GuestBackupOptions,
  type GuestBackupPlan,
  guestCopyWaiter,
  type PlannedBackupDisk,
} from "./guest_backup.ts";
import { planStages } from "./staging.ts";
import { diskWithId } from "../../../storage/backups/pairing.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

/** The chain has been marked as suspect, so the next backup copies that disk in full. */
export class ChainDiffers extends VirtxError {
  constructor(path: string) {
    super("conflict", msg`the increments of ${mention.path(quoteIfNeeded(path))} differ from the disk`);
  }
}

/** A full copy of a disk from just before its increment. */
interface ReferenceCopy {
  readonly path: string;
  readonly file: string;
  readonly stage: Stage;
}

export interface References {
  readonly copies: readonly ReferenceCopy[];
  readonly ended: (signal: AbortSignal) => Promise<void>;
}

/** Whether the increment that a disk is about to get has to be compared. */
export function isComparisonDue(
  { previous, ids, compareEvery = Infinity, fullEvery }: Pick<
    GuestBackupPlan,
    "previous" | "ids" | "compareEvery" | "fullEvery"
  >,
  path: string,
): boolean {
  const id = ids.get(path);
  const before = previous && id !== undefined ? diskWithId(previous, id) : undefined;
  const { uncompared = 0, increments = 0 } = before ?? {};
  return uncompared + 1 >= compareEvery && increments + 1 < (fullEvery || Infinity);
}

/**
 * Begins to copy the disks that are due. Their stages are numbered after those of the backup itself. Needs
 * the VM's lock. Without space for them, the backup goes on unchecked.
 */
export async function beginReferences(
  o: GuestBackupOptions,
  plan: GuestBackupPlan,
  control?: OperationControl,
): Promise<References | undefined> {
  const { hypervisor, store } = o;
  const { place, paths } = plan;
  const due = guestDisks(plan.live).filter(({ path, tracked }) =>
    tracked && paths.includes(path) && !inNetworkPool(path) && isComparisonDue(plan, path)
  );
  if (due.length === 0) return undefined;
  const sources = await Array.fromAsync(due, async (disk) => {
    const bytes = await hypervisor.diskCapacity(place.vm, disk.target);
    const mib = await plan.dataMiB({ path: disk.path, bytes, why: "" });
    return { ...disk, pool: store.poolOf(disk.path), bytes, mib, isFull: true, since: undefined };
  });
  const staging = await orRefusal(
    planStages(sources, { ...plan, isTemporary: true }, (text) => control?.warn(text)),
  );
  if (staging instanceof VirtxError) {
    control?.warn(msg`it was not compared with its disks: ${staging.detail}`);
    return undefined;
  }
  const copies: (ReferenceCopy & typeof sources[number])[] = [];
  for (const [at, disk] of sources.entries()) {
    const stage = staging.stages[at];
    if (stage === undefined) continue;
    const file = await store.createStage(place, paths.length + paths.indexOf(disk.path), disk.bytes, stage);
    copies.push({ ...disk, stage, file });
  }
  if (copies.length === 0) return undefined;
  const ended = guestCopyWaiter(o, plan, staging.requireReserve, control);
  await beginGuestCopy(o, plan, copies);
  return { copies, ended };
}

/**
 * Compares the new increments for which there is a copy or a storage snapshot, and removes the copies.
 * @returns the disks, with the comparison recorded
 * @throws ChainDiffers
 */
export async function compareWithDisks(
  { store }: Pick<GuestBackupOptions, "store">,
  plan: GuestBackupPlan,
  { disks, snapshots }: {
    readonly disks: readonly PlannedBackupDisk[];
    readonly snapshots?: ReadonlyMap<string, Content>;
  },
  copies: readonly ReferenceCopy[],
  signal: AbortSignal,
): Promise<readonly PlannedBackupDisk[]> {
  const { place, previous } = plan;
  const checked = [...disks];
  let differing: string | undefined;
  for (const [index, disk] of disks.entries()) {
    const { path } = disk;
    const increment = store.file(place, diskFile(index));
    const copy = copies.find((one) => one.path === path);
    const truth: Content | undefined = copy
      ? { file: increment, format: "qcow2", bases: [{ file: copy.file, format: "qcow2" }] }
      : snapshots?.get(path);
    if (!previous || !disk.parent || !truth || !isComparisonDue(plan, path)) continue;
    if (!await store.matchesDisk(previous, disk.parent.path ?? path, increment, truth, signal)) {
      differing = path;
    }
    checked[index] = { ...disk, uncompared: 0 };
  }
  for (const { stage, file } of copies) await store.removeStage(place, stage, file);
  if (differing !== undefined) throw new ChainDiffers(differing);
  return checked;
}
