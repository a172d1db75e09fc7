// SPDX-License-Identifier: GPL-2.0-or-later
import { silentLogger } from "../diagnostics/log.ts";
import { LOCK_DIRECTORY } from "../model/lease.ts";
import type { Tree } from "../posix/tree.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { HA_RECORDS } from "../registry/ha_records.ts";
import { machineRecords } from "../registry/machine_record.ts";
import { RunningLists } from "../registry/running_lists.ts";
import { SignsOfLife } from "../registry/signs_of_life.ts";
import { MARK_PATH } from "../setup/cluster_mark.ts";
import { LOCKSPACE_PATH } from "../setup/sanlock_daemon.ts";
import type { OldLeases } from "./old_leases.ts";
import type { RecoveryPlan } from "./plan.ts";

/**
 * Takes from the storage what binds it to the old hosts. Disks and definitions stay as they are. May be
 * repeated until a new host uses the storage.
 */
export async function prepareStorage(tree: Tree, { hosts }: RecoveryPlan, leases: OldLeases): Promise<void> {
  // First: with these records, the first host that joins the lockspace would start all that ran.
  await removeAll(tree, HA_RECORDS);
  await leases.revoke();
  // Backups often leave the leases out. No host makes a new lockspace while traces of the old one remain.
  const isLockspaceLost = !await tree.files.lstat(LOCKSPACE_PATH);
  if (isLockspaceLost) await removeAll(tree, LOCK_DIRECTORY);
  for (const { uuid } of hosts) {
    if (isLockspaceLost) await tree.files.unlink(tree.at(`xml/${uuid}/lockid`));
    await new SignsOfLife(tree).forget(uuid);
    await new RunningLists(tree).write(uuid, []);
    await machineRecords({ tree, log: silentLogger }).remove(uuid);
  }
  await tree.files.unlink(MARK_PATH);
}

async function removeAll(tree: Tree, directory: string): Promise<void> {
  if ((await tree.missing(directory)).length > 0) return; // which refuses links
  await unlessMissing(Deno.remove(tree.at(directory), { recursive: true }));
  await tree.files.syncDirectory(tree.at(directory).replace(/\/[^/]+$/, ""));
}
