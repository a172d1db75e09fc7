// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmEntry } from "../../../cluster/inventory/inventory.ts";
import type { Health } from "../../../diagnostics/health.ts";
import { msg } from "../../../model/message.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { backupRuleOf } from "../../../model/storage/backup.ts";
import { listed } from "../../../std/listed.ts";
import type { Pools } from "../../../storage/pools.ts";
import type { StoredJob } from "../schema/jobs.ts";

const CAUSE = "backups beside the disks";

/** The VMs of the cluster. */
interface Vms {
  /** Its version increases with each change of a VM. */
  readonly vmTable: { readonly version: number };
  vms(): Iterable<Pick<VmEntry, "name" | "custom">>;
}

/** Keeps one warning for all jobs and schedules that write to /vms although there is a pool for backups. */
export class BackupsBesideDisks {
  #version: number | undefined;
  /** The VMs whose own schedules write to /vms, as of that version. */
  #vmWriters: string[] = [];
  /** Whether custom fields have such a schedule. Most changes of a large cluster leave them as they are. */
  readonly #verdicts = new WeakMap<VmEntry["custom"], boolean>();

  constructor(
    private readonly inventory: Vms,
    private readonly pools: Pick<Pools, "forBackups">,
    private readonly health: Health,
  ) {}

  async report(jobs: Iterable<Pick<StoredJob, "name" | "pool" | "enabled">>): Promise<void> {
    const { pools, health } = this;
    const ofJobs = Iterator.from(jobs).filter(({ enabled, pool }) => enabled && pool === SHARED_ROOT)
      .map(({ name }) => `job "${name}"`).toArray();
    const ofVms = this.#currentVmWriters();
    if (ofJobs.length + ofVms.length === 0 || (await pools.forBackups()).length === 0) {
      return void health.clear(CAUSE);
    }
    // Sorted, so that all hosts give the same reason.
    const writers = listed(ofJobs.sort().concat(ofVms.sort()));
    health.report(CAUSE, {
      code: "backup_beside_disks",
      subject: "cluster",
      reason: msg`the backups of ${writers} go to /vms, and would be lost with the disks that are there`,
    });
  }

  #currentVmWriters(): string[] {
    const { version } = this.inventory.vmTable;
    if (version === this.#version) return this.#vmWriters;
    this.#version = version;
    this.#vmWriters = Iterator.from(this.inventory.vms())
      .filter(({ custom }) => this.#verdicts.getOrInsertComputed(custom, writesBesideDisks))
      .map(({ name }) => `VM "${name}"`).toArray();
    return this.#vmWriters;
  }
}

function writesBesideDisks(custom: VmEntry["custom"]): boolean {
  return backupRuleOf(custom)?.pool === SHARED_ROOT;
}
