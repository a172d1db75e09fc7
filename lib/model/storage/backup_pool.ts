// SPDX-License-Identifier: GPL-2.0-or-later
/** Where backups go if nobody names a pool. Manual backups, jobs and a VM's own schedule all ask here. */
import { VirtxError } from "../error.ts";
import { joined, mention, type Message, msg, safe } from "../message.ts";
import { SHARED_ROOT } from "../paths.ts";
import type { Vmdef } from "../vm.ts";
import { BACKUP_FIELDS, backupRuleOf } from "./backup.ts";

/**
 * The only pool for backups. Without one, a manual backup goes beside the disks: it is needed now, and its
 * result says where it is. A schedule would go there unnoticed for years.
 * @param forBackups the paths of the pools that take only backups
 * @param option by which the user names a pool
 * @throws VirtxError invalid: the user has to choose
 */
export function defaultBackupPool(
  forBackups: readonly string[],
  use: "manual" | "scheduled",
  option: Message = msg`--pool`,
): string {
  const [only, other] = forBackups;
  if (other !== undefined) {
    const choices = joined(forBackups.map((path) => msg`${mention.path(path)}`), ", ");
    throw new VirtxError(
      "invalid",
      msg`There are several pools for backups; choose one with ${option}: ${choices}`,
    );
  }
  if (only !== undefined || use === "manual") return only ?? SHARED_ROOT;
  throw new VirtxError(
    "invalid",
    msg`There is no pool for backups; add one with [virtx storage add --backups-only], or choose a pool with
      ${option}. Backups in ${safe(SHARED_ROOT)} would be lost with the disks that are there`,
  );
}

/** A schedule that does not mention its pool keeps the one that it has. */
export function withKeptBackupPool(def: Vmdef, old: Vmdef): Vmdef {
  const at = old.custom.findIndex(({ name }) => name === BACKUP_FIELDS.pool);
  const field = old.custom[at];
  return field && lacksPool(def) ? { ...def, custom: def.custom.toSpliced(at, 0, field) } : def;
}

/**
 * Writes the pool into a new schedule that names none. One that is stored without a pool means /vms.
 * @throws as {@link defaultBackupPool}
 */
export async function withBackupPool(
  requested: Vmdef,
  old: Vmdef | undefined,
  pools: { forBackups(): Promise<readonly string[]> },
): Promise<Vmdef> {
  const def = old ? withKeptBackupPool(requested, old) : requested;
  if (!lacksPool(def) || old && lacksPool(old)) return def;
  const value = defaultBackupPool(await pools.forBackups(), "scheduled", msg`--backup-pool`);
  return { ...def, custom: [...def.custom, { name: BACKUP_FIELDS.pool, value }] };
}

function lacksPool({ custom }: Vmdef): boolean {
  return backupRuleOf(custom) !== undefined && custom.every(({ name }) => name !== BACKUP_FIELDS.pool);
}
