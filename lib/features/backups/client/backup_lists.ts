// SPDX-License-Identifier: GPL-2.0-or-later
import type { BackupList } from "../../../model/api.gen.ts";
import { isHung } from "../../../model/error.ts";
import { type Backup, BACKUP_NAME } from "../../../model/storage/backup.ts";
import { isGood, judgeBackup } from "../../../model/storage/backup_verdict.ts";
import type { Cluster } from "../../../client/cluster.ts";
import type { Named } from "../../../client/resolve.ts";
import type { QueryOf } from "../../../client/routes.ts";

/** Even slow NFS answers a page well within the time limit of a request. */
const PAGE_SIZE = 250;

/** For how many VMs a client lists backups at a time. */
export const PARALLEL_LISTS = 4;

/** Which backups are listed. By default all. */
export interface BackupFilter {
  /** The UUID of their VM. */
  readonly uuid?: string | undefined;
  /** Those of deleted VMs are enough, which spares the server most of its work. */
  readonly deleted?: boolean | undefined;
  /** Likewise, those of the VMs whose newest backup records this name. */
  readonly vmname?: string | undefined;
  /** Adds the VMs that have that name in earlier backups. */
  readonly former?: boolean | undefined;
  /** Whether the names that the server remembers will do for that. Never for a VM that is acted on. */
  readonly cached?: boolean | undefined;
  /** With `uuid`: this backup is enough if it is good. Without a name, the latest. */
  readonly only?: { readonly name?: string | undefined } | undefined;
  /**
   * Whether a list without the failing pools will do. Otherwise these are an error. It is also shown a list
   * without the pools that the host lacks, which always has to do.
   */
  readonly suffices?: ((part: BackupList) => boolean) | undefined;
  /** For the whole list, which is then not paged. */
  readonly timeoutMs?: number;
}

/** Lists backups, the oldest first. */
export async function listBackups(
  cluster: Cluster,
  { suffices, ...filter }: BackupFilter = {},
): Promise<readonly Backup[]> {
  return await despiteHungPools(suffices, (query) => readList(cluster, filter, query));
}

/** Reads a list, and once more without the pools that fail, if that may do. */
export async function despiteHungPools(
  suffices: BackupFilter["suffices"],
  list: (query: { readonly partial?: boolean }) => Promise<BackupList>,
): Promise<readonly Backup[]> {
  const { items } = await list({}).then((all) => {
    if (all.missing?.length) suffices?.(all);
    return all;
  }, async (error) => {
    if (!suffices || !(isHung(error) || error?.kind === "storage")) throw error;
    const part = await list({ partial: true });
    if (!suffices(part)) throw error;
    return part;
  });
  return items;
}

/** One attempt of {@link listBackups}. */
export async function readList(
  cluster: Cluster,
  { uuid, deleted, vmname, former, cached, only, ...options }: Omit<BackupFilter, "suffices">,
  common: { readonly partial?: boolean } = {},
): Promise<BackupList> {
  const ask = (more: QueryOf<"GET /backups"> & QueryOf<"GET /vms/{uuid}/backups">): Promise<BackupList> => {
    const input = { query: { ...common, ...more }, ...options };
    return uuid === undefined
      ? cluster.call("GET /backups", input)
      : cluster.call("GET /vms/{uuid}/backups", { uuid, ...input });
  };
  const limit = options.timeoutMs === undefined ? PAGE_SIZE : undefined;
  // The server refuses a name that no backup can have. The caller is to find it missing from the list.
  const canAskForOne = only !== undefined && (only.name === undefined || BACKUP_NAME.test(only.name));
  const one = !canAskForOne
    ? undefined
    : await ask(only.name === undefined ? { limit: 1 } : { name: only.name });
  const hasNone = only?.name === undefined && one?.next === undefined;
  if (
    one && (one.items.length > 0 ? one.items.every((item) => isGood(judgeBackup(item).state)) : hasNone)
  ) return one;
  const pages: BackupList[] = [];
  do pages.unshift(await ask({ deleted, vmname, former, cached, limit, cursor: pages[0]?.next })); while (
    pages[0]?.next !== undefined
  );
  return joinedLists(pages);
}

/** @param lists of a VM's backups, the older ones first */
export function joinedLists(lists: readonly BackupList[]): BackupList {
  const items = lists.flatMap(({ items }) => items);
  return {
    items: lists.length > 1 ? interleaved(items) : items,
    missing: [...new Set(lists.flatMap(({ missing = [] }) => missing))],
  };
}

/** Sorts by name, but keeps the order within each VM, which differs after a wrong clock. */
function interleaved(backups: readonly Backup[]): readonly Backup[] {
  const earliest = new Map<string, string>();
  const keyed = backups.toReversed().map((backup) => {
    const later = earliest.get(backup.vm) ?? backup.name;
    const key = later < backup.name ? later : backup.name;
    earliest.set(backup.vm, key);
    return { key, backup };
  });
  return keyed.reverse().sort((a, b) => a.key < b.key ? -1 : Number(a.key > b.key)).map(({ backup }) =>
    backup
  );
}

/** The deleted VMs that have backups, under each name that those record. */
export async function deletedVms(cluster: Cluster, timeoutMs: number): Promise<readonly Named[]> {
  const backups = await listBackups(cluster, { timeoutMs, deleted: true, suffices: () => true });
  return backups.map(({ vm, vmdef }) => ({ uuid: vm, name: vmdef.name }));
}
