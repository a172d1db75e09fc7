// SPDX-License-Identifier: GPL-2.0-or-later
import { isDeepStrictEqual } from "node:util";
import {
  diskRef,
  hasForeignExtension,
  hostFileProblem,
  inNetworkPool,
} from "../../model/storage/disk_ref.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { type ErrorKind, type FieldIssue, fieldIssue, ignoring, VirtxError } from "../../model/error.ts";
import { isImportedCd } from "../../model/storage/ova.ts";
import { isoNameIn } from "../../model/storage/image.ts";
import { withoutSettings } from "../../model/definition/settings.ts";
import {
  allDisks,
  type Disk,
  isCopy,
  isProvisioned,
  isWritten,
  namedDisks,
  ownsStorage,
  type Vmdef,
} from "../../model/vm.ts";
import { formatSize } from "../../model/sizes.ts";
import type { CreatedDisk, NewDisk } from "../../storage/drivers/driver.ts";
import { toMiB } from "../../storage/image.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { canGrow } from "../../model/storage/disk_sizes.ts";
import { joined, mention, type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import type { DefinitionObstacle } from "./obstacles.ts";
import type { OperationProgress } from "../operations/operation_handle.ts";
import { layersOver } from "../../domain_xml/checks/disk_files.ts";
import type { RecordedDisk } from "../../model/definition/identity.ts";
import type { MeasuredContent } from "../../storage/content.ts";
import { tablesMiB } from "../../storage/pool_room.ts";

/** A disk to be created, with its planned file names. */
export interface PlannedDisk {
  readonly disk: NewDisk;
  readonly created: CreatedDisk;
  /** The space of what is copied into it, if it is a copy. */
  readonly copiedMiB?: number;
}

/** How much space a new disk takes from the beginning, in MiB. */
export function initialMiB({ disk, copiedMiB = 0 }: PlannedDisk): number {
  return disk.prov === DiskProvisioning.thick ? disk.size : copiedMiB;
}

/** A definition with what is to happen to its disks. */
export interface DiskPlan {
  /** The definition with the actual size and provisioning of existing disks. */
  readonly def: Vmdef;
  readonly provision: readonly PlannedDisk[];
  /** Managed disks of the old definition that the new one no longer has. */
  readonly dropped: readonly Disk[];
}

/**
 * Compares the disks of a new definition with those of the old one and with the files on the storage.
 * Obstacles are existing disks whose size or provisioning would change or that cannot be used, and new disks
 * whose path is taken.
 * @param old undefined for a new VM
 * @param tag makes the temporary names of this change unique
 * @param isRestored a deleted VM gets its disks back, whatever is in them
 * @param xml the VM's present definition
 * @param foreignDisks see UpdateSource
 * @throws VirtxError if the storage cannot be read
 */
export async function planDisks(
  storage: Pick<Storage, "disks" | "contents" | "files" | "paths">,
  def: Vmdef,
  old: Vmdef | undefined,
  tag: string,
  isRestored: boolean = false,
  xml?: string,
  foreignDisks: readonly string[] = [],
): Promise<
  {
    readonly plan: DiskPlan;
    readonly obstacles: readonly DefinitionObstacle[];
    readonly misnamed: readonly FieldIssue[];
  }
> {
  // Other tools can give a VM several disks with one path.
  const before = Map.groupBy(old === undefined ? [] : allDisks(old), ({ path }) => path);
  const provision: PlannedDisk[] = [];
  const obstacles: DefinitionObstacle[] = [];
  const misnamed: FieldIssue[] = [];
  const disks: Disk[] = [];
  for (const [field, disk] of namedDisks(def)) {
    const namesakes = before.get(disk.path) ?? [];
    const kept = namesakes.find((one) => staysAsItIs({ ...disk, size: 0 }, one)) ?? namesakes[0];
    if (disk.path === "") {
      disks.push(disk);
      continue;
    }
    try {
      if (kept === undefined && (isProvisioned(disk) || isImportedCd(disk))) {
        const content = await storage.contents.contentFor(disk);
        if (content !== undefined && isProvisioned(disk) && disk.size < toMiB(content.bytes)) {
          const message = msg`must be at least the ${formatSize(toMiB(content.bytes))} of the source`;
          obstacles.push({ code: "invalid", field: `${field}.size`, ...withFields("message", message) });
        }
        const created = await storage.disks.plan(disk, `${tag}.${provision.length}`);
        provision.push({
          disk,
          created,
          ...content && !disk.linked && { copiedMiB: spaceOf(disk, content) },
        });
        const { recorded }: RecordedDisk = disk;
        const isUnmanaged = recorded?.man === DiskManagement.unmanaged;
        disks.push(
          isUnmanaged ? { ...disk, man: DiskManagement.unmanaged, prov: DiskProvisioning.none } : disk,
        );
        continue;
      }
      if (isCopy(disk)) {
        throw new VirtxError("invalid", msg`disk "${disk.path}" exists, and only a new one can be a copy`);
      }
      const facts = await storage.disks.inspect(disk, xml ? layersOver(xml, disk.path) : []);
      const warning = kept === undefined && !isRestored && await storage.files.checkContent(disk.path);
      if (warning) misnamed.push(fieldIssue(`${field}.path`, safe(warning)));
      const isLun = disk.device === DiskDevice.lun; // prov does not describe a LUN, and is kept as requested
      const prov = isLun ? disk.prov : ownsStorage(disk) ? kept?.prov || facts.prov : DiskProvisioning.none;
      if (disk.size !== 0 && disk.size !== facts.sizeMiB) {
        const why = disk.size < facts.sizeMiB ? msg`cannot shrink` : whyNotLarger(disk, kept !== undefined);
        const message = msg`is ${formatSize(facts.sizeMiB)} and ${safe(why)}`;
        obstacles.push({ code: "invalid", ...fieldIssue(`${field}.size`, message) });
      }
      if (kept !== undefined && disk.prov !== DiskProvisioning.none && disk.prov !== prov) {
        const message = msg`cannot be changed once the disk exists`;
        obstacles.push({ code: "invalid", field: `${field}.prov`, ...withFields("message", message) });
      }
      disks.push({ ...disk, prov, size: facts.sizeMiB });
    } catch (error) {
      const isRemote = diskRef(disk.path).access === "login" || inNetworkPool(disk.path);
      // A target that is away concerns only its own disks.
      if (!(error instanceof VirtxError) || !(TELLING.includes(error.kind) || isRemote)) {
        throw error;
      }
      disks.push(disk);
      if (isRestored && error.kind === "invalid" && await isOfAnotherTool(storage, disk.path)) continue;
      if (foreignDisks.includes(disk.path) && error.kind === "invalid") continue;
      // Clients send back the last size that is known of an iSCSI disk, which nothing here can change.
      if (kept !== undefined && staysAsItIs(isRemote ? { ...disk, size: 0 } : disk, kept)) continue;
      const problem = kept && hostFileProblem(disk.path);
      const hint = isoNameIn(disk.path) ? msg`; [virtx image list] shows the ISO images` : "";
      const message = problem ? msg`disk "${disk.path}" ${safe(problem)}` : msg`${error.detail}${hint}`;
      obstacles.push({ code: error.code, ...fieldIssue(`${field}.path`, message) });
    }
  }
  const [osdisk, ...rest] = disks;
  for (const { path } of disks) before.delete(path);
  const plan = {
    def: { ...def, osdisk: osdisk ?? def.osdisk, disks: rest },
    provision,
    dropped: [...before.values()].flatMap((namesakes) => namesakes.find(ownsStorage) ?? []),
  };
  return { plan, obstacles, misnamed };
}

/** Whether a file exists, and has a name or a backing file that only other tools give a disk. */
async function isOfAnotherTool(storage: Pick<Storage, "disks" | "paths">, path: string): Promise<boolean> {
  if (!diskRef(path).inFilePool) return false;
  const found = hasForeignExtension(path) ? storage.disks.mark(path) : storage.paths.backingFile(path);
  return await found.catch(ignoring("invalid")) !== undefined;
}

/** The space of a copy. A full mirror also writes the holes as zeros, unless a raw disk discards them. */
function spaceOf({ path, isMirror, skipsHoles }: NewDisk, { bytes, physicalMiB }: MeasuredContent): number {
  if (!isMirror || !diskRef(path).inFilePool) return physicalMiB;
  if (path.endsWith(".qcow2")) return physicalMiB + tablesMiB(toMiB(bytes));
  return skipsHoles ? physicalMiB : toMiB(bytes);
}

function whyNotLarger(disk: Disk, isAttached: boolean): MessageLike {
  if (!isWritten(disk)) return msg`cannot be changed: it is read-only`;
  if (diskRef(disk.path).identity === "wwn") {
    return msg`cannot be changed here: enlarge the LUN on its array, then run [virtx vm rescan]`;
  }
  if (!canGrow(disk)) return msg`cannot be changed: its pool does not resize disks`;
  return isAttached
    ? msg`can only be resized while the VM is off, or at once while its guest runs`
    : msg`cannot be changed yet: attach it without a size first`;
}

/**
 * Whether a disk does not change. Then it does not matter whether virtxd would give it to a new VM: another
 * tool may have chosen it, or it may be gone. A disk with a requested size does not count, because only its
 * file can confirm that size.
 */
function staysAsItIs(disk: Disk, old: Disk): boolean {
  return isDeepStrictEqual(withoutSettings(disk), { ...withoutSettings(old), size: 0 });
}

/** Failures that are about the disk, rather than about the storage or virtxd. */
const TELLING: readonly ErrorKind[] = ["invalid", "denied", "not_found", "conflict", "storage"];

/** A warning about disks that the prototype would have wiped, or undefined. */
export function unwiped(disks: readonly Disk[]): MessageLike | undefined {
  const luns = disks.filter(({ device, man }) => device === DiskDevice.lun && man === DiskManagement.managed);
  if (luns.length === 0) return undefined;
  return msg`not wiped, as that needs a request of its own ([virtx storage wipe]):
    ${joined(luns.map(({ path }) => msg`"${mention.path(path)}"`), ", ")}`;
}

/** How much of the thick disks and copies has been written, or undefined if there are none. */
export async function provisioned(
  storage: Pick<Storage, "disks">,
  planned: readonly PlannedDisk[],
): Promise<OperationProgress | undefined> {
  const slow = planned.filter((one) => initialMiB(one) > 0);
  if (slow.length === 0) return undefined;
  const total = slow.reduce((sum, one) => sum + initialMiB(one), 0);
  const written = await Promise.all(
    slow.map(async (one) => Math.min(initialMiB(one), await storage.disks.writtenMiB(one.created))),
  );
  return { total, done: written.reduce((sum, mib) => sum + mib, 0), rate: 0, timeleft: 0 };
}
