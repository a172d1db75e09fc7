// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds the VM whose backups a user means. It may be deleted. */
import type { BackupList, TrashedVm } from "../../../model/api.gen.ts";
import { ignoring, isNotFound, VirtxError } from "../../../model/error.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { isUuid } from "../../../model/uuid.ts";
import { type BackupFilter, despiteHungPools, joinedLists, listBackups, readList } from "./backup_lists.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { DELETED_LOOKUP_MS, type Directory, directoryOf, uniquelyNamed } from "../../../client/directory.ts";
import { ifAnswered } from "../../../client/optional.ts";
import type { Named } from "../../../client/resolve.ts";
import type { QueryOf } from "../../../client/routes.ts";
import { exactOwner, type Owner, ownersOf, refuseFormerName } from "./owner_names.ts";

/** For more VMs than this, the whole trash is read. */
const TRASH_QUERIES_MAX = 8;

type NameFilter = Pick<BackupFilter, "suffices" | "timeoutMs" | "cached">;

/** What a command needs of a VM's backups. */
export interface BackupNeeds {
  /** The backups that the user has named. If they are found, a hung pool does not matter. */
  readonly names?: readonly (string | undefined)[];
  /** Whether it needs the others, too, although it names one backup or means the latest. */
  readonly needsAll?: boolean;
  /** Replaces the rule about hung pools. */
  readonly suffices?: (part: BackupList) => boolean;
  /** Whether the command cannot be undone. */
  readonly isFinal?: boolean;
}

/** A VM with backups. */
export interface BackedUpVm extends Named {
  /** Other VMs with backups under its name. They are only looked for if it lacks a wanted backup. */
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
  { names = [], isFinal, needsAll, ...needs }: BackupNeeds = {},
  known?: Directory,
): Promise<FoundBackups> {
  const only = names.length === 1 && !needsAll ? { name: names[0] } : undefined;
  const has = (items: readonly Backup[], name?: string) => items.some((one) => one.name === name);
  // "The latest" or "all" might be in a hung pool.
  const { suffices = ({ items }) => names.length > 0 && names.every((name) => has(items, name)) } = needs;
  const ofExisting = async (vm: Named): Promise<FoundBackups> => {
    const backups = await listBackups(cluster, { uuid: vm.uuid, only, suffices });
    const lacks = backups.length === 0 || names.some((name) => name !== undefined && !has(backups, name));
    const earlier = lacks
      ? await earlierHolders(cluster, known ?? await directoryOf(cluster), vm.name)
      : undefined;
    return { vm: { ...vm, earlier }, exists: true, backups };
  };
  const named = known ? undefined : await uniquelyNamed(cluster, ref);
  if (named) return await ofExisting(named);
  const directory = known ??= await directoryOf(cluster);
  const exact = await directory.exactVm(ref);
  if (exact) return await ofExisting(exact);
  directory.requireComplete(ref);
  const insists = isFinal && !isUuid(ref.toLowerCase());
  const { owners: called } = await deletedVmsCalled(cluster, ref, directory.vms, { suffices, insists });
  // Only a prefix or a former name needs the backups of all deleted VMs.
  const deleted = called.length > 0 ? called : ownersOf(
    await listBackups(cluster, { deleted: true, suffices }),
    nameInBackup,
    { vms: directory.vms, trash: await trashOf(cluster, { isFinal: insists }) },
  ).filter(({ exists }) => !exists);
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

/** {@link earlierVms}, and the VMs that were renamed since a backup under this name. */
async function earlierHolders(
  cluster: Cluster,
  directory: Directory,
  name: string,
): Promise<readonly Owner<Backup>[] | undefined> {
  const search = { vmname: name, suffices: () => true, timeoutMs: DELETED_LOOKUP_MS, cached: true };
  const [deleted, backups = []] = await Promise.all([
    earlierVms(cluster, directory, name),
    ifAnswered(listBackups(cluster, { ...search, former: true })),
  ]);
  const isUnderName = (backup: Backup): boolean => nameInBackup(backup) === name;
  // Of a VM that was renamed after its last backup and then deleted, only the trash has the last name.
  const known = new Set([...directory.vms, ...deleted ?? []].map(({ uuid }) => uuid));
  const trash = backups.every(({ vm }) => known.has(vm)) ? [] : await trashOf(cluster);
  const renamed = ownersOf(backups, nameInBackup, { vms: directory.vms, trash })
    .filter((owner) => owner.name !== name && owner.backups.some(isUnderName))
    .filter((owner) => !deleted?.some(({ uuid }) => uuid === owner.uuid))
    .map((owner) => ({ ...owner, backups: owner.backups.filter(isUnderName), formerName: name }));
  return renamed.length > 0 ? [...deleted ?? [], ...renamed] : deleted;
}

/** The deleted VMs of a name that have backups, for a note. Undefined if the server does not tell in time. */
export async function earlierVms(
  cluster: Cluster,
  { vms }: Pick<Directory, "vms">,
  name: string,
): Promise<readonly Owner<Backup>[] | undefined> {
  const search = { suffices: () => true, timeoutMs: DELETED_LOOKUP_MS, cached: true };
  const found = await ifAnswered(deletedVmsCalled(cluster, name, vms, search));
  const earlier = found?.owners.filter((owner) => owner.name === name && owner.backups.length > 0);
  return earlier?.length || found?.hasReadTrash ? earlier : undefined;
}

/** The deleted VMs that have this UUID or last name. Its cost depends on those alone. */
async function deletedVmsCalled(
  cluster: Cluster,
  ref: string,
  vms: readonly Named[],
  { insists, ...filter }: NameFilter & { readonly insists?: boolean | undefined },
): Promise<{ readonly owners: readonly Owner<Backup>[]; readonly hasReadTrash: boolean }> {
  const named = await readTrash(cluster, { vmname: ref }, insists);
  const backups = await backupsCalled(cluster, ref, vms, named ?? [], filter);
  const uuids = new Set([
    ...[ref.toLowerCase()].filter(isUuid),
    ...(named ?? []).filter(({ name }) => name === ref).map(({ vm }) => vm),
    ...backups.filter((backup) => nameInBackup(backup) === ref).map(({ vm }) => vm),
  ]).difference(new Set(vms.map(({ uuid }) => uuid)));
  // A later entry of such a VM may have another name.
  const queries = named === undefined
    ? []
    : uuids.size > TRASH_QUERIES_MAX
    ? [{}]
    : [...uuids].map((vm) => ({ vm }));
  const lists = [named, ...await Promise.all(queries.map((query) => readTrash(cluster, query, insists)))];
  const owners = ownersOf(backups, nameInBackup, { vms, trash: lists.flatMap((list) => list ?? []) })
    .filter(({ exists, name, uuid }) => !exists && (name === ref || uuid === ref.toLowerCase()));
  return { owners, hasReadTrash: !lists.includes(undefined) };
}

/** All backups of each deleted VM that has this UUID or last name, and perhaps those of other VMs. */
async function backupsCalled(
  cluster: Cluster,
  ref: string,
  vms: readonly Named[],
  trash: readonly TrashedVm[],
  { suffices, cached, ...options }: NameFilter,
): Promise<readonly Backup[]> {
  // A VM that was renamed after its last backup has that name only in the trash.
  const uuids = new Set([ref.toLowerCase(), ...trash.filter(({ name }) => name === ref).map(({ vm }) => vm)]);
  const candidates = [...uuids].filter((uuid) => isUuid(uuid) && !vms.some((vm) => vm.uuid === uuid));
  return await despiteHungPools(suffices, async (query) => {
    const lists = [await readList(cluster, { deleted: true, vmname: ref, cached, ...options }, query)];
    for (const uuid of candidates.filter((uuid) => !lists[0]?.items.some(({ vm }) => vm === uuid))) {
      // A token for certain hosts may not ask about a VM that is on none.
      const list = await readList(cluster, { uuid, ...options }, query).catch(
        ignoring("not_found", "denied"),
      );
      if (list) lists.push(list);
    }
    return joinedLists(lists);
  });
}

/** The trash knows the last names of deleted VMs. Only a step that cannot be undone insists on an answer. */
export async function trashOf(
  cluster: Cluster,
  { isFinal }: { readonly isFinal?: boolean | undefined } = {},
): Promise<readonly TrashedVm[]> {
  return await readTrash(cluster, {}, isFinal) ?? [];
}

/** Undefined if the server has a trash, and fails to read it. */
async function readTrash(
  cluster: Cluster,
  query: QueryOf<"GET /trash">,
  insists: boolean | undefined,
): Promise<readonly TrashedVm[] | undefined> {
  const options = insists ? {} : { timeoutMs: DELETED_LOOKUP_MS };
  const entries = cluster.call("GET /trash", { query, ...options })
    .catch(ignoring("not_found", "unimplemented", "denied"))
    .then((trash) => trash?.items ?? []);
  return await (insists ? entries : ifAnswered(entries));
}

export function nameInBackup({ vmdef }: Backup): string {
  return vmdef.name;
}
