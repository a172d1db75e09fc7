// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, unlessDefect } from "../../diagnostics/defect.ts";
import { errorMessage, isAway } from "../../model/error.ts";
import { awaitedLater } from "../../std/background.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Storage } from "../../storage/storage.ts";
import type { VolumePoolRecord } from "../../storage/volume_pool_records.ts";
import type { VolumePoolUseCases, VolumePoolView } from "../interfaces/volume_pools.ts";
import type { VolumePools, VolumePoolsOptions } from "./volume_pools.ts";

/** How long a list waits for the records and the LUNs, and how old a report may be that it shows. */
const LIST_MS = 1_500, REPORT_MS = 2_000;
/** A LUN that has not answered for this long counts as hung, as a pool of files does. */
const SILENT_MS = 7_000;

/** Dependencies of {@link VolumePoolService}. */
export interface VolumePoolServiceOptions extends VolumePoolsOptions {
  readonly storage: VolumePoolsOptions["storage"] & Pick<Storage, "refusal">;
  /** See VmWork. */
  readonly work: { awaited(work: Promise<void>): Promise<void>; requireStorage(what: string): Promise<void> };
}

/** What administrators do with pools of volumes. A host without such pools loads no code for LVM. */
export class VolumePoolService implements VolumePoolUseCases {
  readonly #o: VolumePoolServiceOptions;
  /** The last that is known of each pool, by its name. */
  #views = new Map<string, VolumePoolView>();
  /** The reading of the records that is under way. Lists share it, so that none pile up. */
  #reading: Promise<void> | undefined;
  /** The looks at LUNs that are under way, and since when on the monotonic clock. */
  readonly #looks = new Map<string, { readonly since: number; readonly done: Promise<void> }>();

  constructor(options: VolumePoolServiceOptions) {
    this.#o = options;
  }

  /**
   * Learns which pools exist. Else a first list that cannot wait for the storage would say there are none.
   */
  async recover(): Promise<void> {
    await this.#learn().catch(unlessDefect(this.#o.log, "cannot read the pools of volumes"));
  }

  async list(): Promise<readonly VolumePoolView[]> {
    const reading = this.#reading ??= this.#read()
      .catch(unlessDefect(this.#o.log, "cannot read the pools of volumes"))
      .finally(() => this.#reading = undefined);
    const looked = reading.then(() => Promise.all([...this.#looks.values()].map(({ done }) => done)));
    if (await settlesWithin(LIST_MS, looked)) await looked;
    return [...this.#views.values()].map((view) => {
      const waited = performance.now() - (this.#looks.get(view.name)?.since ?? Infinity);
      const isSilent = waited > SILENT_MS || (view.report === undefined && view.fault === undefined);
      return isSilent
        ? { ...view, fault: { health: "silent", reason: "its LUN has not answered yet" } }
        : view;
    });
  }

  async add(name: string, path: string): Promise<void> {
    await this.#change(`add pool ${name}`, (pools) => pools.add(name, path));
  }

  async forget(name: string, force: boolean): Promise<void> {
    await this.#change(`forget pool ${name}`, (pools) => pools.forget(name, force));
  }

  async deleteVolume(pool: string, name: string): Promise<void> {
    await this.#change(`delete a volume of pool ${pool}`, (pools) => pools.deleteVolume(pool, name));
  }

  async #change(what: string, task: (pools: VolumePools) => Promise<void>): Promise<void> {
    const { VolumePools } = await import("./volume_pools.ts");
    await this.#o.work.requireStorage(what);
    await this.#o.work.awaited(task(new VolumePools(this.#o)));
  }

  async #read(): Promise<void> {
    if (await this.#o.storage.refusal() !== undefined) return;
    for (const pool of (await this.#learn()).filter(({ name }) => !this.#looks.has(name))) {
      const done = awaitedLater(this.#look(pool).finally(() => this.#looks.delete(pool.name)));
      this.#looks.set(pool.name, { since: performance.now(), done });
    }
  }

  async #learn(): Promise<readonly VolumePoolRecord[]> {
    const pools = await this.#o.storage.volumePools.all();
    this.#views = new Map(pools.map(({ name, lun }) => {
      const known = this.#views.get(name);
      return [name, known?.lun === lun ? known : { name, lun }];
    }));
    return pools;
  }

  async #look(pool: VolumePoolRecord): Promise<void> {
    const { name, lun } = pool;
    const note = (found: Pick<VolumePoolView, "report" | "fault">) => {
      const known = this.#views.get(name);
      if (known?.lun === lun) this.#views.set(name, { ...known, ...found });
    };
    try {
      const { groups, mappings } = await this.#o.storage.volumes();
      if (!pool.ready) await groups.require(name);
      await mappings.requireUsable();
      note({ report: await groups.report(pool, REPORT_MS), fault: undefined });
    } catch (error) {
      if (isDefect(error)) throw error;
      note({ fault: { health: isAway(error) ? "silent" : "unusable", reason: errorMessage(error) } });
    }
  }
}
