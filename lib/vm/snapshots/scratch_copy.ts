// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads a running guest that can have no snapshot: QEMU's backup job copies its disks as of one instant. */
import { unlessDefect } from "../../diagnostics/defect.ts";
import { plainImageProblem, writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import { backupXml, type GuestDisk, guestDisks } from "../../domain_xml/copies/backups.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import type { MeasuredContent } from "../../storage/content.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { toMiB } from "../../storage/image.ts";
import type { LiveRead } from "../changes/clones.ts";
import { abortBackupJob, backupJobCheck, backupJobEnded } from "../guest/backup_job.ts";
import type { FreezeOptions } from "../guest/freezes.ts";

export type ScratchCopyOptions = FreezeOptions & {
  readonly hypervisor: Hypervisor;
  readonly storage: Pick<Storage, "layers" | "qemuImg" | "room" | "workDirectories">;
};

/** Disposal ends the job and removes its files. After a crash, the job runs out and a sweep removes them. */
interface ScratchCopy extends AsyncDisposable {
  readonly consistency: "frozen" | "crash";
  /** Waits for the copies, and returns them by the paths of their disks. */
  ended(signal: AbortSignal): Promise<ReadonlyMap<string, MeasuredContent>>;
}

/** Any path in the pool of the work directories. */
const SCRATCH = `${IMAGES_ROOT}/scratch`;

/** The disks that would be copied. @throws VirtxError conflict; no_space */
export async function planScratchCopy(
  { hypervisor, storage }: ScratchCopyOptions,
  { uuid, sources }: LiveRead,
): Promise<readonly (GuestDisk & { readonly bytes: number })[]> {
  const live = await hypervisor.liveXml(uuid);
  const paths = writtenDisks(live).filter((path) => sources.includes(path));
  const disks = await Array.fromAsync(
    guestDisks(live).filter(({ path }) => paths.includes(path)),
    async (disk) => {
      const problem = plainImageProblem(live, disk.path);
      if (problem !== undefined) throw new VirtxError("conflict", msg`disk "${disk.path}" ${safe(problem)}`);
      return { ...disk, bytes: await hypervisor.diskCapacity(uuid, disk.target) };
    },
  );
  await storage.layers.requireRoom(SCRATCH, disks.reduce((sum, { bytes }) => sum + toMiB(bytes), 0)).catch(
    (error) => {
      throw VirtxError.wrap(error, msg`a guest with LVM volumes is first copied to /vms`);
    },
  );
  return disks;
}

/** Needs the VM's lock. */
export async function beginScratchCopy(o: ScratchCopyOptions, request: LiveRead): Promise<ScratchCopy> {
  const { hypervisor, storage, log } = o;
  const { uuid, control } = request;
  const disks = await planScratchCopy(o, request);
  await using held = new AsyncDisposableStack();
  const bench = held.use(await storage.workDirectories.open());
  const copies = await Array.fromAsync(disks, async (disk) => {
    const file = await bench.file(`${disk.target}.qcow2`);
    await storage.qemuImg.createOverlay(file, undefined, disk.bytes, false);
    return { ...disk, file, since: undefined };
  });
  for (const { file, bytes } of copies) {
    const writtenMiB = (): Promise<number> => bench.writtenMiB(file);
    held.use(await storage.room.promise("", { key: file, mib: toMiB(bytes), writtenMiB }));
  }
  const requireSuccess = backupJobCheck(hypervisor, uuid, await hypervisor.liveXml(uuid));
  let isCopying = false;
  held.defer(async () => {
    if (isCopying) {
      await abortBackupJob(hypervisor, uuid).catch(unlessDefect(log, "cannot end a copy", { vm: uuid }));
    }
  });
  const consistency = await o.freezes.whileFrozen(uuid, async () => {
    await hypervisor.backups.begin(uuid, backupXml(copies), [], []);
    isCopying = true;
  }, control);
  const ended: ScratchCopy["ended"] = async (signal) => {
    const requireRoom = (): Promise<void> => storage.room.requireLeft("", 1);
    await backupJobEnded(hypervisor, uuid, signal, control, requireRoom, storage.qemuImg.timeoutMs);
    isCopying = false;
    await requireSuccess();
    return new Map(
      copies.map((
        { path, file, bytes },
      ) => [path, { file, format: "qcow2", bytes, physicalMiB: toMiB(bytes) }]),
    );
  };
  return Object.assign(held.move(), { consistency, ended });
}
