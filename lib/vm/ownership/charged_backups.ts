// SPDX-License-Identifier: GPL-2.0-or-later
import { isInScope, type Scoped, type VmScope } from "../../model/access/vm_scope.ts";
import { usedMiB } from "../../model/storage/backup.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { PARALLEL_READS } from "../../storage/backups/backup_history.ts";
import type { BackupStore, StoredBackup } from "../../storage/backups/backup_store.ts";
import type { VmOwners } from "./vm_owners.ts";

/** A deleted VM gets no new backups, unless it comes back in between. */
const RECHECK_MS = 600_000;

/** Measures the backups that were made under a disk quota. Those of jobs and administrators are free. */
export class ChargedBackups {
  /** When a deleted VM was last seen to have none, by pool and UUID. */
  readonly #noneAt = new Map<string, number>();

  /** Hung pools are left out, so that they do not stop the team. @param vmOf undefined if it is deleted */
  async sizeMiB(
    store: BackupStore,
    scope: VmScope,
    vmOf: (uuid: string) => Scoped | undefined,
    owners: Pick<VmOwners, "ofAll">,
  ): Promise<number> {
    const found: StoredBackup[][] = [];
    for (const pool of (await store.probe()).answering) {
      const chargedOf = async (uuid: string): Promise<StoredBackup[]> => {
        const vm = vmOf(uuid);
        const key = `${pool} ${uuid}`;
        const hadNone = performance.now() - (this.#noneAt.get(key) ?? -Infinity) < RECHECK_MS;
        if (vm ? !isInScope(vm, scope) : hadNone) return [];
        const entries = (await store.history(uuid, pool)).filter(({ isCharged }) => isCharged);
        if (!vm && entries.length === 0) this.#noneAt.set(key, performance.now());
        else this.#noneAt.delete(key);
        return (await Array.fromAsync(entries, (entry) => entry.read())).filter((one) => one !== undefined);
      };
      found.push((await mapConcurrently(PARALLEL_READS, [...await store.vms([pool])], chargedOf)).flat());
    }
    const backups = await store.describe(found.flat());
    const last = await owners.ofAll(backups.map(({ vm }) => vm));
    return usedMiB(
      backups.filter(({ vm, vmdef, charged }) =>
        isInScope(vmOf(vm) ?? last.get(vm) ?? { ...vmdef, ...charged }, scope)
      ),
    );
  }
}
