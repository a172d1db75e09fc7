// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../../diagnostics/defect.ts";
import { inBackground } from "../../../../std/background.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import { receives } from "../../model/roles.ts";
import type { Replication } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";

/**
 * Keeps the name in a replication's record equal to that of its VM. Once the VM is deleted, users select the
 * replica by that name, so a former one must not remain.
 */
export class SourceNames implements Disposable {
  readonly #site: Site;
  readonly #watch: Disposable;
  /** By VM, so that the last of several renames is written last. */
  readonly #turns = new KeyedMutex();
  /** New names that are not known to be stored, by VM. They outlast the deletion of the VM. */
  readonly #renamed = new Map<string, string>();

  constructor(site: Site) {
    this.#site = site;
    this.#watch = site.inventory.watch({ vm: (vm) => this.#notice(vm) });
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
  }

  /** Catches up with renames that were made while virtxd was down, or that could not be stored. */
  follow(records: readonly Replication[]): void {
    for (const { vm } of records) if (!this.#turns.isLocked(vm)) this.#notice(vm);
  }

  #notice(vm: string): void {
    const { inventory, replications, hostUuid, log, work } = this.#site;
    const entry = inventory.vm(vm);
    const isLocal = entry?.host === hostUuid;
    const name = isLocal ? entry.name : this.#renamed.get(vm);
    if (name === undefined || work.isClosing) return;
    const record = replications.cachedOf(vm);
    const isCurrent = record?.name === name && !this.#turns.isLocked(vm);
    if (record === undefined || receives(record.role) || isCurrent || entry && !isLocal) {
      return void this.#renamed.delete(vm);
    }
    this.#renamed.set(vm, name);
    const store = (): Promise<unknown> =>
      replications.change(vm, (now) => now && !receives(now.role) ? { ...now, name } : now);
    inBackground(
      this.#turns.run(vm, store)
        .catch((error) =>
          logFailure(log, "debug", "cannot store the new name of a replicated VM", error, { vm })
        ),
    );
  }
}
