// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the VM whose backups a user means. It may be deleted. */
import type { BackupList, TrashedVm } from "../../../model/api.gen.ts";
import { ignoring, isNotFound, VirtxError } from "../../../model/error.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { isUuid } from "../../../model/uuid.ts";
import { listBackups } from "./backup_lists.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { DELETED_LOOKUP_MS, type Directory, directoryOf } from "../../../client/directory.ts";
import { ifAnswered } from "../../../client/optional.ts";
import type { Named } from "../../../client/resolve.ts";
import { exactOwner, type Owner, ownersOf, refuseFormerName } from "./owner_names.ts";

/** What a command needs of a VM's backups. */
export interface BackupNeeds {
  /** The backups that the user has named. If they are found, a hung pool does not matter. */
  readonly names?: readonly (string | undefined)[];
  /** Replaces that rule. */
  readonly suffices?: (part: BackupList) => boolean;
  /** Whether the command cannot be undone. */
  readonly isFinal?: boolean;
}

/** A VM with backups. */
export interface BackedUpVm extends Named {
  /** Deleted VMs of the same name that have backups. They are only looked for if it lacks a wanted backup. */
  readonly earlier?: readonly Owner<Backup>[] | undefined;
}

export interface FoundBackups {
  readonly vm: BackedUpVm;
  readonly exists: boolean;
  readonly backups: readonly Backup[];
}

/**
 * Finds a VM by its present name, or a deleted one by its last name, and lists its backups.
 * @throws VirtxError not_found, ambiguous_name
 */
export async function backupsOf(
  cluster: Cluster,
  ref: string,
  { names = [], isFinal, ...needs }: BackupNeeds = {},
  known?: Directory,
): Promise<FoundBackups> {
  const directory = known ?? await directoryOf(cluster);
  const has = (items: readonly Backup[], name?: string) => items.some((one) => one.name === name);
  // "The latest" or "all" might be in a hung pool.
  const { suffices = ({ items }) => names.length > 0 && names.every((name) => has(items, name)) } = needs;
  const ofExisting = async (vm: Named): Promise<FoundBackups> => {
    const backups = await listBackups(cluster, { uuid: vm.uuid, suffices });
    const lacks = backups.length === 0 || names.some((name) => name !== undefined && !has(backups, name));
    const earlier = lacks ? await earlierVms(cluster, directory, vm.name) : undefined;
    return { vm: { ...vm, earlier }, exists: true, backups };
  };
  const exact = await directory.exactVm(ref);
  if (exact) return await ofExisting(exact);
  directory.requireComplete(ref);
  const [backups, trash] = await Promise.all([
    listBackups(cluster, { deleted: true, suffices }),
    trashOf(cluster, { isFinal: isFinal && !isUuid(ref.toLowerCase()) }),
  ]);
  const deleted = ownersOf(backups, nameInBackup, { vms: directory.vms, trash }).filter(({ exists }) =>
    !exists
  );
  let found = exactOwner(ref, deleted, { isFinal });
  if (found === undefined) {
    refuseFormerName(ref, deleted, nameInBackup);
    try {
      return await ofExisting(await directory.vm(ref));
    } catch (error) {
      if (!isNotFound(error)) throw error;
      const candidates = deleted.filter(({ backups }) => backups.length > 0);
      if (!candidates.some(({ name, uuid }) => name.startsWith(ref) || uuid.startsWith(ref))) throw error;
      found = await cluster.resolve(ref, candidates, "VM");
    }
  }
  if (found.backups.length === 0) {
    const why = `it was deleted, and has no backups; virtx trash list shows what is left of it`;
    throw new VirtxError("no_such_vm", `There is no VM ${JSON.stringify(ref)}: ${why}`);
  }
  return { vm: { uuid: found.uuid, name: found.name }, exists: false, backups: found.backups };
}

/** The deleted VMs of a name that have backups. Undefined if the server does not tell in time. */
export async function earlierVms(
  cluster: Cluster,
  { vms }: Pick<Directory, "vms">,
  name: string,
): Promise<readonly Owner<Backup>[] | undefined> {
  const filter = { deleted: true, suffices: () => true, timeoutMs: DELETED_LOOKUP_MS };
  const [backups, trash] = await Promise.all([ifAnswered(listBackups(cluster, filter)), trashOf(cluster)]);
  return backups &&
    ownersOf(backups, nameInBackup, { vms, trash }).filter((owner) =>
      !owner.exists && owner.name === name && owner.backups.length > 0
    );
}

/** The trash knows the last names of deleted VMs. Only a step that cannot be undone insists on an answer. */
export async function trashOf(
  cluster: Cluster,
  { isFinal }: { readonly isFinal?: boolean | undefined } = {},
): Promise<readonly TrashedVm[]> {
  const trash = isFinal
    ? await cluster.call("GET /trash").catch(ignoring("not_found", "unimplemented", "denied"))
    : await ifAnswered(cluster.call("GET /trash", { timeoutMs: DELETED_LOOKUP_MS }));
  return trash?.items ?? [];
}

export function nameInBackup({ vmdef }: Backup): string {
  return vmdef.name;
}
