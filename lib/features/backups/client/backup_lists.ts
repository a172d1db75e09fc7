// SPDX-License-Identifier: GPL-2.0-or-later
import type { BackupList } from "../../../model/api.gen.ts";
import { isHung, isInvalid, VirtxError } from "../../../model/error.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { ASIDE_MS } from "../../../client/optional.ts";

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

/** A VM's backups as far as the server tells them soon, and why there may be others. */
export async function backupsIfKnown(
  cluster: Cluster,
  uuid: string,
): Promise<{ readonly items: readonly Backup[]; readonly unknown?: string | undefined }> {
  try {
    const { items, missing = [] } = await cluster.call("GET /vms/{uuid}/backups", {
      uuid,
      timeoutMs: ASIDE_MS,
    });
    return {
      items,
      unknown: missing.map((pool) => `pool ${pool} does not answer on this host`).join("; ") || undefined,
    };
  } catch (error) {
    if (!(error instanceof VirtxError) || error.kind === "internal") throw error;
    // A server without backups has none.
    const hasNone = error.kind === "not_found" || error.kind === "unimplemented";
    return { items: [], unknown: hasNone ? undefined : error.message };
  }
}
