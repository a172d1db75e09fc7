// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Backups, off-site snapshots and trash entries record the name that their VM had at the time. That name may
 * be another VM's by now, so they are found by the VM's present name, or by its last one if it was deleted.
 */
import type { TrashedVm } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import { exactMatch, type Named } from "./resolve.ts";

/** A name that a VM had at some time. */
interface StoredName {
  /** The VM's UUID. */
  readonly vm: string;
  readonly name: string;
  /** UTC milliseconds. */
  readonly time: number;
}

/** A VM that exists or once did, with its backups in the pools or in a target, the oldest first. */
export interface Owner<Item> extends Named {
  readonly exists: boolean;
  readonly backups: readonly Item[];
}

/** What backups in pools and in targets have in common. */
export interface OwnedBackup {
  readonly vm: string;
  readonly name: string;
  readonly taken: number;
}

/** The present or last name of each VM, by UUID. */
function latestNames(
  vms: readonly Named[],
  stored: readonly StoredName[],
): ReadonlyMap<string, string> {
  const known = stored.filter(({ vm, name }) => vm !== "" && name !== "").toSorted((a, b) => a.time - b.time);
  return new Map([
    ...known.map(({ vm, name }) => [vm, name] as const),
    ...vms.map(({ uuid, name }) => [uuid, name] as const),
  ]);
}

function namesInTrash(trash: readonly TrashedVm[]): readonly StoredName[] {
  return trash.map(({ vm, name, deleted }) => ({ vm, name, time: deleted }));
}

/** The entries under the present or last names of their VMs. */
export function withLatestNames(trash: readonly TrashedVm[], vms: readonly Named[]): readonly TrashedVm[] {
  const names = latestNames(vms, namesInTrash(trash));
  return trash.map((entry) => ({ ...entry, name: names.get(entry.vm) ?? entry.name }));
}

/**
 * The VMs that exist, have backups or are in the trash.
 * @param nameIn the name that a backup records
 */
export function ownersOf<Item extends OwnedBackup>(
  backups: readonly Item[],
  nameIn: (backup: Item) => string,
  { vms, trash }: { readonly vms: readonly Named[]; readonly trash: readonly TrashedVm[] },
): readonly Owner<Item>[] {
  const stored = backups.map((backup) => ({ vm: backup.vm, name: nameIn(backup), time: backup.taken }));
  const existing = new Set(vms.map(({ uuid }) => uuid));
  const byVm = Map.groupBy(backups, ({ vm }) => vm);
  return Array.from(latestNames(vms, [...stored, ...namesInTrash(trash)]), ([uuid, name]) => ({
    uuid,
    name,
    exists: existing.has(uuid),
    backups: byVm.get(uuid) ?? [],
  }));
}

/**
 * The VM that a name or UUID stands for, among some that may share a name. Those without backups only count
 * for a step that cannot be undone: the user may mean one of them, and not know that it has none.
 * @throws VirtxError ambiguous_name, with the candidates
 */
export function exactOwner<Item extends OwnedBackup>(
  ref: string,
  owners: readonly Owner<Item>[],
  { isFinal = false }: { readonly isFinal?: boolean | undefined } = {},
): Owner<Item> | undefined {
  const named = owners.filter(({ name }) => name === ref);
  const withBackups = named.filter(({ backups }) => backups.length > 0);
  const candidates = withBackups.length === 0 ? named.slice(0, 1) : isFinal ? named : withBackups;
  return exactMatch(ref, named.length > 0 ? candidates : owners, "VM", { about: describeOwner });
}

/** "deleted, 2 backups, the latest 20261226-153000". */
export function describeOwner({ exists, backups }: Owner<OwnedBackup>): string {
  const latest = backups.at(-1)?.name;
  const count = backups.length > 1 ? `${backups.length} backups, the latest ${latest}` : `backup ${latest}`;
  return `${exists ? "exists" : "deleted"}, ${latest === undefined ? "no backups" : count}`;
}

/** Refuses a name that only older backups of VMs with other names have. Does nothing for any other name. */
export function refuseFormerName<Item extends OwnedBackup>(
  ref: string,
  owners: readonly Owner<Item>[],
  nameIn: (backup: Item) => string,
): void {
  const renamed = owners.filter(({ backups }) => backups.some((backup) => nameIn(backup) === ref));
  if (renamed.length === 0) return;
  const names = renamed.map(({ name, uuid, exists }) => `"${name}" (${uuid}${exists ? "" : ", deleted"})`);
  throw new VirtxError("no_such_vm", `There is no VM "${ref}": it was renamed to ${names.join(" and ")}`);
}

/** Labels for lists, by UUID. Deleted VMs are marked, and told apart if they share a name. */
export function ownerLabels(owners: readonly Owner<unknown>[]): ReadonlyMap<string, string> {
  const byName = Map.groupBy(owners, ({ name }) => name);
  return new Map(owners.map(({ uuid, name, exists }) => {
    const isShared = (byName.get(name)?.length ?? 0) > 1;
    return [uuid, exists ? name : `${name} (deleted${isShared ? `, ${uuid.slice(0, 8)}` : ""})`];
  }));
}
