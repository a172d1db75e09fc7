// SPDX-License-Identifier: GPL-2.0-or-later
import type { BackupList } from "../../../model/api.gen.ts";
import { isHung, isInvalid } from "../../../model/error.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import type { Cluster } from "../../../client/cluster.ts";
import type { Named } from "../../../client/resolve.ts";

/** Which backups are listed. By default all. */
export interface BackupFilter {
  /** The UUID of their VM. */
  readonly uuid?: string | undefined;
  /** Those of deleted VMs are enough, which spares the server most of its work. Older hosts send all. */
  readonly deleted?: boolean | undefined;
  /**
   * Whether a list without the failing pools will do. Otherwise these are an error. It is also shown a list
   * without the pools that the host lacks, which always has to do.
   */
  readonly suffices?: ((part: BackupList) => boolean) | undefined;
  readonly timeoutMs?: number;
}

/** Lists backups, the oldest first. Older hosts refuse the parameters that they do not know. */
export async function listBackups(
  cluster: Cluster,
  { uuid, deleted, suffices, ...options }: BackupFilter = {},
): Promise<readonly Backup[]> {
  const list = async (query: { readonly partial?: boolean }): Promise<BackupList> => {
    if (uuid !== undefined) return await cluster.call("GET /vms/{uuid}/backups", { uuid, query, ...options });
    const all = () => cluster.call("GET /backups", { query, ...options });
    if (!deleted) return await all();
    return await cluster.call("GET /backups", { query: { ...query, deleted }, ...options })
      .catch((error) => isInvalid(error) ? all() : Promise.reject(error));
  };
  const { items } = await list({}).then((all) => {
    if (all.missing?.length) suffices?.(all);
    return all;
  }, async (error) => {
    if (!suffices || !(isHung(error) || error?.kind === "storage")) throw error;
    const part = await list({ partial: true }).catch((again) =>
      Promise.reject(isInvalid(again) ? error : again)
    );
    if (!suffices(part)) throw error;
    return part;
  });
  return items;
}

/** The deleted VMs that have backups, under each name that those record. Older hosts add existing VMs. */
export async function deletedVms(cluster: Cluster, timeoutMs: number): Promise<readonly Named[]> {
  const backups = await listBackups(cluster, { timeoutMs, deleted: true, suffices: () => true });
  return backups.map(({ vm, vmdef }) => ({ uuid: vm, name: vmdef.name }));
}
