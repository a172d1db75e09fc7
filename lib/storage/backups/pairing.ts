// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Which disk of an earlier backup an increment belongs on. 0.4.0 went by the path alone, although its
 * switchovers could give that to another disk of the VM, whose bitmap has the same name.
 */
import { savedDiskId } from "../../model/definition/saved_disks.ts";
import { storedVmdef } from "../stored_vmdef.ts";
import type { Manifest } from "./backup_manifest.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

type SavedDisk = Manifest["disks"][number];

interface SavedVm {
  readonly vm: string;
  readonly name: string;
  readonly manifest: Pick<Manifest, "disks" | "vmdef">;
}

/** The disk of a backup that has this ID. Disks from before there were IDs have those that hosts derive. */
export function diskWithId({ vm, manifest }: SavedVm, id: string): SavedDisk | undefined {
  const recorded = manifest.disks.find((disk) => disk.id === id);
  if (recorded) return recorded;
  const vmdef = storedVmdef(manifest.vmdef);
  return vmdef && manifest.disks.find((disk) => savedDiskId({ vm, vmdef }, disk) === id);
}

/** An increment that is not known to lie on its own disk. */
export interface Mispairing {
  /** Otherwise the disk may only have been detached and attached again, which gives it a new ID. */
  readonly isCertain: boolean;
  readonly reason: string;
}

/** Checks the increment of a disk in the backup `name`, which lies on the parent's disk with its path. */
export function mispairing(
  name: string,
  { id, path, bytes, parent: link }: SavedDisk,
  parent: SavedVm,
): Mispairing | undefined {
  if (id === undefined) return undefined; // those versions had no switchover
  const own = diskWithId(parent, id);
  if (own?.path === (link?.path ?? path)) return undefined;
  const subject = `the increment of ${quoteIfNeeded(path)} in backup ${name}`;
  if (own) {
    const reason = `${subject} is based on another disk (it belongs on ${
      quoteIfNeeded(own.path)
    } of ${parent.name})`;
    return { isCertain: true, reason };
  }
  const hasLookalike = parent.manifest.disks.some((other) =>
    other.path !== path && other.bytes === bytes && other.tracked !== undefined
  );
  return hasLookalike ? { isCertain: false, reason: `${subject} may be based on another disk` } : undefined;
}
