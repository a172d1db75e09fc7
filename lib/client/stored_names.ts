// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Backups, off-site snapshots and trash entries record the name that their VM had at the time. That name may
 * be another VM's by now, so they are found by the VM's present name, or by its last one if it was deleted.
 */
import type { TrashedVm } from "../model/api.gen.ts";
import type { Named } from "./resolve.ts";

/** A name that a VM had at some time. */
interface StoredName {
  /** The VM's UUID. */
  readonly vm: string;
  readonly name: string;
  /** UTC milliseconds. */
  readonly time: number;
}

/** The present or last name of each VM, by UUID. */
export function latestNames(
  vms: readonly Named[],
  stored: readonly StoredName[],
): ReadonlyMap<string, string> {
  const known = stored.filter(({ vm, name }) => vm !== "" && name !== "").toSorted((a, b) => a.time - b.time);
  return new Map([
    ...known.map(({ vm, name }) => [vm, name] as const),
    ...vms.map(({ uuid, name }) => [uuid, name] as const),
  ]);
}

export function namesInTrash(trash: readonly TrashedVm[]): readonly StoredName[] {
  return trash.map(({ vm, name, deleted }) => ({ vm, name, time: deleted }));
}

/** The entries under the present or last names of their VMs. */
export function withLatestNames(trash: readonly TrashedVm[], vms: readonly Named[]): readonly TrashedVm[] {
  const names = latestNames(vms, namesInTrash(trash));
  return trash.map((entry) => ({ ...entry, name: names.get(entry.vm) ?? entry.name }));
}
