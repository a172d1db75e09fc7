// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { Reconciler } from "../../diagnostics/reconciler.ts";
import { errorMessage, isAway } from "../../model/error.ts";
import { isFull, POOL_LOOK_MS, POOL_SILENT_MS, type PoolWarning } from "../../model/storage/pool.ts";
import { floorSize } from "../../model/sizes.ts";
import { toMiB } from "../../storage/image.ts";
import type { GroupReport } from "../../storage/drivers/lvm/lvm.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { VolumePoolRecord } from "../../storage/drivers/lvm/volume_pool_records.ts";
import type { VolumePoolView } from "../interfaces/volume_pools.ts";

/** How old a report may be that a list shows. */
const REPORT_MS = 2_000;
const SILENT = { health: "silent", reason: "its LUN has not answered yet" } as const;

/** Dependencies of {@link VolumePoolWatch}. */
export interface VolumePoolWatchOptions {
  readonly storage: Pick<Storage, "refusal" | "volumePools" | "volumes">;
  readonly health?: Health | undefined;
  readonly log: Logger;
  /** Replace {@link POOL_LOOK_MS} and {@link POOL_SILENT_MS}, for tests. */
  readonly times?: { readonly lookMs: number; readonly silentMs: number };
}

type Status = Omit<VolumePoolView, "name" | "lun">;

/** The status of the LVM pools on this host. */
export class VolumePoolWatch extends Reconciler<VolumePoolRecord, Status> {
  constructor(options: VolumePoolWatchOptions) {
    const { storage } = options;
    super({
      times: { lookMs: POOL_LOOK_MS, silentMs: POOL_SILENT_MS },
      ...options,
      called: "a pool",
      isLazy: true,
      // The LUNs can be in order while /vms is not, and the other way round.
      read: async (isStart) =>
        !isStart && await storage.refusal({ atGlance: true })
          ? storage.volumePools.cached()
          : await storage.volumePools.all(),
      listedAs: ({ name }, { fault }) => ({
        subject: `pool:${name}`,
        ...fault ? { code: "pool_unavailable" } : { code: "pool_full", severity: "warning" },
      }),
      identity: ({ name, lun }) => `pool ${name} on ${lun}`,
      reconcile: (record) => measure(options, record),
      silent: { fault: SILENT, warnings: [] },
      problem: ({ name }, { fault, warnings }) =>
        fault ? `pool ${name} cannot be used: ${fault.reason}` : warnings?.[0]?.message,
    });
  }

  /** See VolumePoolUseCases.list. */
  async list(): Promise<readonly VolumePoolView[]> {
    return (await this.statuses()).map(({ spec: { name, lun }, status }) => ({ name, lun, ...status }));
  }
}

async function measure({ storage }: VolumePoolWatchOptions, record: VolumePoolRecord): Promise<Status> {
  try {
    const { groups, mappings } = await storage.volumes();
    if (!record.ready) await groups.require(record.name);
    await mappings.requireUsable();
    const report = await groups.reports(record).recent(REPORT_MS);
    return { report, fault: undefined, warnings: warningsOf(record.name, report) };
  } catch (error) {
    if (isDefect(error)) throw error;
    const health = isAway(error) ? "silent" : "unusable";
    return { fault: { health, reason: errorMessage(error) }, warnings: [] };
  }
}

function warningsOf(name: string, { bytes, freeBytes }: GroupReport): readonly PoolWarning[] {
  const free = toMiB(freeBytes);
  const message = `pool ${name} is full: ${
    floorSize(free)
  } are free for new volumes; its guests are not affected`;
  return isFull({ capacity: toMiB(bytes), free }) ? [{ code: "full", message }] : [];
}
