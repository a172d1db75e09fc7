// SPDX-License-Identifier: GPL-2.0-or-later
/** Describes changes of CD drives, whose path is only their medium. */
import { DiskDevice } from "../../model/enums.ts";
import { isoNameIn } from "../../model/storage/image.ts";
import type { Disk } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";

/** Whether both are CD drives that differ in their medium at most. */
export function isSameDrive(a: Disk, b: Disk): boolean {
  return a.device === DiskDevice.cdrom && isSameData({ ...a, path: b.path, size: b.size }, b);
}

/** Undefined for other disks, and for a drive that keeps its medium. */
export function driveAction(before: Disk | undefined, after: Disk | undefined): string | undefined {
  if ((before ?? after)?.device !== DiskDevice.cdrom || before?.path === after?.path) return undefined;
  const [old, now] = [before, after].map((drive) => drive && (isoNameIn(drive.path) ?? drive.path));
  if (!before) return now ? `add a CD drive with ${now}` : "add an empty CD drive";
  if (!after) return old ? `remove the CD drive with ${old}` : "remove an empty CD drive";
  if (!now) return `eject the CD ${old}`;
  return old ? `replace the CD ${old} with ${now}` : `insert the CD ${now}`;
}
