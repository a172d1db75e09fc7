// SPDX-License-Identifier: GPL-2.0-or-later
/** What depends on a pool for its backups, so that the pool's loss is known before their next run. */
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import type { Health } from "../../../diagnostics/health.ts";
import { mention, type MessageLike, msg, safe } from "../../../model/message.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { backupRuleOf } from "../../../model/storage/backup.ts";
import type { PoolView } from "../../../model/storage/pool.ts";
import { vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { listed } from "../../../std/listed.ts";
import type { StoredJob } from "../schema/jobs.ts";
import type { StoredVault } from "../schema/vaults.ts";

/** After a boot, an NFS pool may be mounted a little later than virtxd starts. */
const MOUNTING_MS = 25_000;

/** Dependencies of {@link NeededPools}. */
export interface NeededPoolsOptions {
  readonly hostUuid: string;
  readonly inventory: Inventory;
  /** This host's VMs. */
  readonly domains: () => Iterable<{ readonly uuid: string }>;
  readonly jobs: () => Iterable<StoredJob>;
  readonly vaults: () => Iterable<StoredVault>;
  readonly views: () => readonly Pick<PoolView, "path" | "fault">[];
  readonly health: Health;
}

/** Something that writes backups to a pool. */
interface Writer {
  readonly pool: string;
  /** `job "nightly"` */
  readonly title: string;
  /** See Fault.objects. */
  readonly object?: string;
}

export class NeededPools {
  readonly #o: NeededPoolsOptions;
  #reported: ReadonlySet<string> = new Set();

  constructor(options: NeededPoolsOptions) {
    this.#o = options;
  }

  /** Reports the pools that this host needs and that are gone or read-only. PoolWatch reports the rest. */
  report(): void {
    const { inventory, hostUuid, domains, views, health } = this.#o;
    const faults = new Map(views().map(({ path, fault }) => [path, fault?.health]));
    const isGone = (pool: string): boolean => !faults.has(pool) || faults.get(pool) === "not_mounted";
    const isLost = (pool: string): boolean =>
      pool !== SHARED_ROOT && (isGone(pool) || faults.get(pool) === "read_only");
    const vms = Iterator.from(domains()).map(({ uuid }) => uuid);
    const lost = Map.groupBy(this.#writers(isLost, vms, hostUuid), ({ pool }) => pool);
    const host = mention.host(inventory.host(hostUuid)?.def.name ?? hostUuid);
    for (const [pool, writers] of lost) {
      const state = safe(isGone(pool) ? "is not mounted" : "is read-only");
      health.report(causeOf(pool), {
        code: "pool_unavailable",
        subject: `pool:${pool}`,
        objects: writers.flatMap(({ object }) => object ?? []),
        reason: msg`${mention.path(pool)} ${state} on host ${host}, and the backups of ${
          titlesOf(writers)
        } need it`,
        remedy: msg`Mount it for writing, or give those backups another pool; see [virtx storage list]`,
        expectedMs: MOUNTING_MS,
      });
    }
    for (const pool of this.#reported) if (!lost.has(pool)) health.clear(causeOf(pool));
    this.#reported = new Set(lost.keys());
  }

  /** The warning for the removal of a pool. Undefined if nothing in the cluster writes backups to it. */
  warningFor(pool: string): MessageLike | undefined {
    const vms = Iterator.from(this.#o.inventory.vms()).map(({ uuid }) => uuid);
    const writers = [...this.#writers((one) => one === pool, vms)];
    if (writers.length === 0) return undefined;
    return msg`the backups of ${titlesOf(writers)} go to pool ${pool}, and fail until they get another`;
  }

  /** @param host leaves out the jobs and vaults that have no work there */
  *#writers(isWanted: (pool: string) => boolean, vms: Iterable<string>, host?: string): Generator<Writer> {
    const { inventory, jobs, vaults } = this.#o;
    for (const job of jobs()) {
      const { pool, name, enabled } = job;
      if (!enabled || !isWanted(pool) || host && vmsOfJob(inventory, job, host).length === 0) continue;
      yield { pool, title: `job "${name}"`, object: `backup-jobs/${name}` };
    }
    for (const { name, source } of vaults()) {
      if (!source || !isWanted(source.pool) || host && source.host !== host) continue;
      yield { pool: source.pool, title: `source "${name}"` };
    }
    for (const uuid of vms) {
      const vm = inventory.vm(uuid);
      const pool = vm && backupRuleOf(vm.custom)?.pool;
      if (vm && pool !== undefined && isWanted(pool)) yield { pool, title: `VM "${vm.name}"` };
    }
  }
}

function causeOf(pool: string): string {
  return `needed pool ${pool}`;
}

function titlesOf(writers: readonly Writer[]): MessageLike {
  return listed(writers.map(({ title }) => title).sort());
}
