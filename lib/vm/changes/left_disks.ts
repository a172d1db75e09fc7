// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the disks that a deleted VM has left outside the trash. Their paths may be other VMs' by now. */
import { isAnotherTeam } from "../../model/access/teams.ts";
import { mention, type MessageLike, msg } from "../../model/message.ts";
import { allDisks, type Disk, isWritten, outlivesVm, type Vmdef } from "../../model/vm.ts";
import type { LastOwner } from "../../registry/ownership.ts";
import type { LastOwners } from "../ownership/last_owners.ts";

export type LeftDiskRecords = Pick<LastOwners, "here" | "isGone" | "keptDisks" | "recorded" | "teamsOf">;

/** A VM that wants its disks back. */
export interface ReturningVm {
  readonly uuid: string;
  readonly def: Vmdef;
}

export interface LeftDisks {
  /** By the paths in the definition: where a disk is now, or undefined if the VM has to do without it. */
  readonly changes: ReadonlyMap<string, string | undefined>;
  readonly warnings: readonly MessageLike[];
}

/** @param except the paths that need no search: those in the trash, and those that other VMs have attached */
export async function findLeftDisks(
  records: LeftDiskRecords,
  vm: ReturningVm,
  except: readonly string[],
): Promise<LeftDisks> {
  const changes = new Map<string, string | undefined>();
  const warnings: MessageLike[] = [];
  for (const disk of allDisks(vm.def).filter((disk) => isWritten(disk) && !except.includes(disk.path))) {
    const { path } = disk;
    const owner = await records.here(path);
    if (owner && isOwnFile(records, owner, vm, disk)) {
      if (owner.vm !== vm.uuid) warnings.push(msg`disk "${path}" has been used by VM "${owner.name}" since`);
      continue;
    }
    // A failed write can leave a disk without a record, but not a kept one.
    if (owner === undefined && !(outlivesVm(disk) && await records.isGone(path))) {
      if (await records.recorded(path) && await records.isGone(path)) {
        warnings.push(msg`disk "${path}" has been removed or replaced since the VM was deleted`);
      }
      continue;
    }
    // A restore gives a copy the same ID. So what this VM itself has left at another path has other data.
    const isMoved = (other: LastOwner): boolean =>
      other.id !== undefined && other.vm !== vm.uuid && isSuccessors(records, other, vm, disk);
    const [moved] = outlivesVm(disk) ? await records.keptDisks(isMoved) : [];
    changes.set(path, moved?.path);
    const why = owner ? msg`the file there is now a disk of VM "${owner.name}"` : msg`it is no longer there`;
    warnings.push(
      moved
        ? msg`disk "${path}" is now at "${mention.path(moved.path)}", where a later VM has left it`
        : msg`disk "${path}" is left out: ${why}`,
    );
  }
  return { changes, warnings };
}

/** Why the file at a path is not the one that a VM has left there. Undefined if nothing suggests that. */
export async function whyNotLeftBy(
  records: LeftDiskRecords,
  vm: ReturningVm,
  disk: Disk,
): Promise<string | undefined> {
  const owner = await records.here(disk.path);
  if (owner) return isOwnFile(records, owner, vm, disk) ? undefined : `is now a disk of VM "${owner.name}"`;
  return await records.recorded(disk.path) && await records.isGone(disk.path)
    ? "has been replaced"
    : undefined;
}

function isOwnFile(records: LeftDiskRecords, owner: LastOwner, vm: ReturningVm, disk: Disk): boolean {
  if (owner.vm === vm.uuid) return owner.id === undefined || owner.id === disk.id;
  if (isSuccessors(records, owner, vm, disk)) return true;
  // Another VM has borrowed it, for example to repair it.
  return Boolean(owner.earlier?.includes(vm.uuid)) && !isForeign(records, owner, vm);
}

/** Whether a later VM of the same name has left this disk. 0.5.0 has recorded only its name. */
function isSuccessors(records: LeftDiskRecords, owner: LastOwner, vm: ReturningVm, disk: Disk): boolean {
  const isSame = owner.id === undefined ? owner.kept?.label === disk.label : owner.id === disk.id;
  return isSame && outlivesVm(disk) && owner.name === vm.def.name && !isForeign(records, owner, vm);
}

function isForeign(records: LeftDiskRecords, owner: LastOwner, { def }: ReturningVm): boolean {
  return isAnotherTeam(records.teamsOf(owner.custom), records.teamsOf(def.custom));
}
