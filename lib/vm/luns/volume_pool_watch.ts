// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, unlessDefect } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { errorMessage, isAway } from "../../model/error.ts";
import { isFull, POOL_LOOK_MS, POOL_SILENT_MS, type PoolWarning } from "../../model/pool.ts";
import { volumePoolPath } from "../../model/volume.ts";
import { inBackground } from "../../std/background.ts";
import { regularly } from "../../std/regularly.ts";
import { SingleFlight } from "../../std/single_flight.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { toMiB } from "../../storage/image.ts";
import type { GroupReport } from "../../storage/lvm.ts";
import type { Storage } from "../../storage/storage.ts";
import type { VolumePoolRecord } from "../../storage/volume_pool_records.ts";
import type { VolumePoolView } from "../interfaces/volume_pools.ts";

/** How long a list waits for the records and the LUNs, and how old a report may be that it shows. */
const LIST_MS = 1_500, REPORT_MS = 2_000;
const SILENT = { health: "silent", reason: "its LUN has not answered yet" } as const;

/** Dependencies of {@link VolumePoolWatch}. */
export interface VolumePoolWatchOptions {
  readonly storage: Pick<Storage, "refusal" | "volumePools" | "volumes">;
  readonly health?: Health | undefined;
  readonly log: Logger;
  /** Replace {@link POOL_LOOK_MS} and {@link POOL_SILENT_MS}, for tests. */
  readonly times?: { readonly lookMs: number; readonly silentMs: number };
}

interface Pool {
  record: VolumePoolRecord;
  /** The last that is known. */
  view: VolumePoolView;
  readonly looks: SingleFlight<void>;
}

/**
 * Knows the state of the pools of volumes, and tells /readyz and the log of one that needs attention. It
 * looks every ten seconds, but only while it knows of such a pool. It learns of the first one by a start or a
 * list.
 */
export class VolumePoolWatch implements Disposable {
  readonly #o: VolumePoolWatchOptions;
  /** By name. */
  readonly #pools = new Map<string, Pool>();
  /** Reads the records, and begins a look at each LUN. */
  readonly #rounds = new SingleFlight(() => this.#round());
  #looking: Disposable | undefined;
  #isEnded = false;

  constructor(options: VolumePoolWatchOptions) {
    this.#o = options;
  }

  [Symbol.dispose](): void {
    this.#isEnded = true;
    this.#looking?.[Symbol.dispose]();
  }

  /**
   * Learns which pools exist. Else a first list that cannot wait for the storage would say there are none.
   */
  async start(): Promise<void> {
    await this.#learn().catch((error) => this.#failed(error));
  }

  /** See VolumePoolUseCases.list. */
  async list(): Promise<readonly VolumePoolView[]> {
    const looked = this.#rounds.run()
      .then(() => Promise.all(Array.from(this.#pools.values(), ({ looks }) => looks.running)));
    await settlesWithin(LIST_MS, looked);
    return Array.from(
      this.#pools.values(),
      ({ view }) => view.report === undefined && view.fault === undefined ? { ...view, fault: SILENT } : view,
    );
  }

  async #round(): Promise<void> {
    try {
      if (await this.#o.storage.refusal({ atGlance: true }) === undefined) await this.#learn();
    } catch (error) {
      this.#failed(error);
    }
    // The LUNs can be in order while /vms is not, and the other way round.
    for (const { looks } of this.#pools.values()) if (!looks.running) inBackground(looks.run());
  }

  #failed(error: unknown): void {
    unlessDefect(this.#o.log, "cannot read the LVM pools")(error);
  }

  async #learn(): Promise<void> {
    const { storage, health, times } = this.#o;
    const records = new Map((await storage.volumePools.all()).map((record) => [record.name, record]));
    for (const [name, { record }] of this.#pools) {
      if (records.get(name)?.lun === record.lun) continue;
      this.#pools.delete(name);
      health?.clear(causeOf(name));
    }
    for (const [name, record] of records) {
      const pool: Pool = this.#pools.get(name) ??
        { record, view: { name, lun: record.lun }, looks: new SingleFlight(() => this.#look(pool)) };
      pool.record = record;
      this.#pools.set(name, pool);
    }
    if (this.#pools.size > 0 && !this.#isEnded) {
      this.#looking ??= regularly(times?.lookMs ?? POOL_LOOK_MS, () => inBackground(this.#rounds.run()));
    } else {
      this.#looking?.[Symbol.dispose]();
      this.#looking = undefined;
    }
  }

  async #look(pool: Pool): Promise<void> {
    const measured = this.#measure(pool.record);
    const isInTime = await settlesWithin(this.#o.times?.silentMs ?? POOL_SILENT_MS, measured);
    if (!isInTime) this.#note(pool, { fault: SILENT, warnings: [] });
    this.#note(pool, await measured);
  }

  async #measure(record: VolumePoolRecord): Promise<Partial<VolumePoolView>> {
    try {
      const { groups, mappings } = await this.#o.storage.volumes();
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

  #note(pool: Pool, found: Partial<VolumePoolView>): void {
    const { health, log } = this.#o;
    const { name, fault, warnings = [] } = pool.view = { ...pool.view, ...found };
    if (this.#pools.get(name) !== pool) return; // it is forgotten
    const reason = fault ? `pool ${name} cannot be used: ${fault.reason}` : warnings[0]?.message;
    if (reason === undefined) health?.clear(causeOf(name));
    else if (health?.report(causeOf(name), { reason, blocking: false })) {
      log.warn("a pool needs attention", { reason });
    }
  }
}

function causeOf(name: string): string {
  return `pool ${volumePoolPath(name)}`;
}

function warningsOf(name: string, { bytes, freeBytes }: GroupReport): readonly PoolWarning[] {
  const free = toMiB(freeBytes);
  const message = `pool ${name} is full: ${free} MiB are free for new volumes; its guests are not affected`;
  return isFull({ capacity: toMiB(bytes), free }) ? [{ code: "full", message }] : [];
}
