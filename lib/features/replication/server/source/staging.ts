// SPDX-License-Identifier: GPL-2.0-or-later
/** Has QEMU copy the changes of a running guest into local files, so that it never waits for the link. */
import { backupXml } from "../../../../domain_xml/copies/backups.ts";
import { libvirtName } from "../../../../domain_xml/libvirt_name.ts";
import { JobOperation, JobType } from "../../../../libvirt/bindings/constants.ts";
import { VirtxError } from "../../../../model/error.ts";
import { makeForGuests } from "../../../../storage/image_files.ts";
import { PRIVATE_FILE } from "../../../../storage/work_directories.ts";
import { backupJobEnded } from "../../../../vm/guest/backup_job.ts";
import { directoryIn, filePools, poolOf, type Site } from "../common/site.ts";
import { checkpointsOf, type SourceDisk } from "./disks.ts";
import { bitmapOf, readTracking, UNTRACKED, writeTracking } from "../common/tracking.ts";

const ABORT_MS = 60_000;

/** A disk, the checkpoint since which its changes are copied, and the real path of their file. */
export interface StagedDisk extends SourceDisk {
  readonly since: string;
  readonly file: string;
}

/** Creates an empty stage in the disk's own pool. It is removed when `held` is disposed. */
export async function createStage(site: Site, disk: SourceDisk, held: AsyncDisposableStack): Promise<string> {
  const { tree, storage } = site;
  const directory = stagesIn(site, poolOf(site, disk.path));
  const file = tree.at(`${directory}/${crypto.randomUUID()}.qcow2`);
  await makeForGuests(tree, directory);
  await tree.files.create(file, PRIVATE_FILE);
  held.defer(async () => void await tree.files.unlink(file).catch(() => {})); // or the next virtxd does
  await storage.qemuImg.createOverlay(file, undefined, disk.bytes, false);
  return file;
}

/** Removes the stages that an earlier virtxd has left in a pool. */
export async function sweepStages(site: Site, pool: string): Promise<void> {
  const { tree } = site;
  const directory = stagesIn(site, pool);
  if (!filePools(site).includes(pool) || (await tree.missing(directory)).length > 0) return;
  for (const name of await tree.files.names(tree.at(directory))) {
    if (name.endsWith(".qcow2")) await tree.files.unlink(tree.at(`${directory}/${name}`));
  }
}

/**
 * Begins the copy of all disks at one instant, from which new checkpoints count. Needs the VM's lock.
 * @returns a function that waits for the copy, and needs no lock
 */
export async function beginStaging(
  { hypervisor, storage }: Site,
  vm: string,
  disks: readonly StagedDisk[],
  captureId: string,
): Promise<(signal: AbortSignal) => Promise<void>> {
  const name = libvirtName(await hypervisor.liveXml(vm));
  const pid = hypervisor.qemuPid(vm, name);
  const copies = disks.map((disk) => ({ ...disk, tracked: disk.top, since: bitmapOf(disk.since) }));
  const bases = copies.map(({ since, target }) => ({ name: since, disk: target }));
  await hypervisor.backups.begin(vm, backupXml(copies), checkpointsOf(captureId, disks), bases);
  return async (signal) => {
    await backupJobEnded(hypervisor, vm, signal, undefined, undefined, storage.qemuImg.timeoutMs);
    const job = await hypervisor.migrations.completed(vm);
    const isSameGuest = hypervisor.qemuPid(vm, name) === pid;
    if (isSameGuest && job?.operation === JobOperation.backup && job.type === JobType.completed) return;
    throw new VirtxError(
      "storage",
      `QEMU has stopped copying: ${job?.error ?? "the guest or its job has ended"}`,
    );
  };
}

/** Ends the copy if it still runs, also that of an earlier virtxd. Needs the VM's lock. May be repeated. */
export async function endStaging(site: Site, vm: string): Promise<void> {
  const { hypervisor } = site;
  const { isStaging, ...tracking } = readTracking(await hypervisor.definition(vm)) ?? UNTRACKED;
  if (!isStaging) return;
  if (await hypervisor.isActive(vm) && (await hypervisor.job(vm))?.operation === JobOperation.backup) {
    await hypervisor.migrations.abort(vm);
    await backupJobEnded(hypervisor, vm, AbortSignal.timeout(ABORT_MS));
  }
  // A record that libvirt still has of a checkpoint would prevent migrations. The bitmaps stay.
  for (const id of Object.keys(tracking.checkpoints)) await hypervisor.backups.drop(vm, bitmapOf(id), []);
  await writeTracking(site, vm, tracking);
}

function stagesIn({ hostUuid }: Site, pool: string): string {
  return `${directoryIn(pool)}/replica-stages/${hostUuid}`;
}
