// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { ASIDE_MS } from "../../../client/optional.ts";
import { VirtxError } from "../../../model/error.ts";
import { age, instant } from "../../../cli/output/human.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { isRestorable, judgeBackup, latestThat, partialText } from "../../../model/storage/backup_verdict.ts";
import type { ExtraDetails } from "../../../cli/core/extra_details.ts";
import { readList } from "../client/backup_lists.ts";

/** A VM's last backup, for `vm get`. */
export async function backupDetails(cluster: Cluster, uuid: string, now: number): Promise<ExtraDetails> {
  const { items, unknown } = await backupsIfKnown(cluster, uuid);
  const backup = latestThat(items, isRestorable);
  return {
    record: {
      lastbackup: backup
        ? {
          name: backup.name,
          taken: instant(backup.taken),
          pool: backup.pool,
          omitted: judgeBackup(backup).omitted,
          omitted_files: backup.omitted_files ?? [],
        }
        : null,
      backupsunknown: unknown ?? null,
    },
    lines: items.length > 0 || unknown ? [["Last backup", lastBackup(items, now, unknown)]] : [],
  };
}

function lastBackup(backups: readonly Backup[], now: number, unknown?: string): string {
  if (unknown !== undefined) {
    return backups.length === 0 ? `unknown: ${unknown}` : `${lastBackup(backups, now)}; but ${unknown}`;
  }
  const good = latestThat(backups, isRestorable);
  if (good === undefined) return "all are damaged";
  return [
    `${good.name}, ${age(good.taken, now)} ago`,
    partialText(good, backups),
    judgeBackup(good).skipped.length > 0 && `skips ${judgeBackup(good).skipped.join(" and ")}`,
    good !== backups.at(-1) && "later ones are damaged",
  ].filter(Boolean).join("; ");
}

/** A VM's latest backup, or all if that is not complete, and why there may be others. */
async function backupsIfKnown(
  cluster: Cluster,
  uuid: string,
): Promise<{ readonly items: readonly Backup[]; readonly unknown?: string | undefined }> {
  try {
    const { items, missing = [] } = await readList(cluster, { uuid, only: {}, timeoutMs: ASIDE_MS });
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
