// SPDX-License-Identifier: GPL-2.0-or-later
import type { TrashedVm } from "../../../model/api.gen.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { VirtxError } from "../../../model/error.ts";
import { exactMatch, type Named } from "../../../client/resolve.ts";
import { latestNames, namesInTrash } from "../../../client/stored_names.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { ASIDE_MS, ifAnswered } from "../../../client/optional.ts";
import { remoteVmsOf } from "../../../client/remote_vms.ts";
import { originOf } from "./vault_texts.ts";

/** A VM that exists or once did, with its backups in the pools or in a target, the oldest first. */
export interface Owner<Item> extends Named {
  readonly exists: boolean;
  /** Set if it was found by a name that it no longer has. */
  readonly formerName?: string;
  readonly backups: readonly Item[];
}

/** What backups in pools and in targets have in common. */
export interface OwnedBackup {
  readonly vm: string;
  readonly name: string;
  readonly taken: number;
  readonly pulled?: Backup["pulled"];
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
  return `${exists ? "exists" : originOf(backups) ?? "deleted"}, ${
    latest === undefined ? "no backups" : count
  }`;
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

/** Labels for lists, by UUID. VMs that are not here are marked, and told apart if they share a name. */
export async function ownerLabels(
  cluster: Cluster,
  owners: readonly Owner<OwnedBackup>[],
): Promise<ReadonlyMap<string, string>> {
  const away = owners.every(({ exists }) => exists)
    ? []
    : await ifAnswered(remoteVmsOf(cluster, { timeoutMs: ASIDE_MS }));
  const places = new Map(away?.map(({ uuid, remote }) => [uuid, `at ${remote || "a remote"}`]));
  const byName = Map.groupBy(owners, ({ name }) => name);
  return new Map(owners.map(({ uuid, name, exists, backups }) => {
    const isShared = (byName.get(name)?.length ?? 0) > 1;
    return [
      uuid,
      exists
        ? name
        : `${name} (${places.get(uuid) ?? originOf(backups) ?? "deleted"}${
          isShared ? `, ${uuid.slice(0, 8)}` : ""
        })`,
    ];
  }));
}
