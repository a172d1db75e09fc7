// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import type { DomainSummary } from "../domain_xml/summary.ts";
import { heldDisks } from "../domain_xml/writable_disks.ts";
import type { IoPause } from "../host/io_errors.ts";
import type { HostMonitor, LocalDomain } from "../host/monitor.ts";
import { inNetworkPool, supports } from "../model/storage/disk_ref.ts";
import { isBelow } from "../model/paths.ts";
import type { PoolView } from "../model/storage/pool.ts";
import type { Storage } from "../storage/host/storage.ts";
import type { IscsiDiscovery, PoolUseCases, UsedLun, UsedPool } from "./interfaces/use_cases.ts";
import { IscsiLuns } from "./iscsi_luns.ts";
import { retainedIn } from "../domain_xml/copies/claimed_disks.ts";

/** Dependencies of {@link LocalPools}. */
export interface LocalPoolsOptions {
  readonly watch: { list(): readonly PoolView[] };
  readonly monitor: Pick<HostMonitor, "domains" | "guestDisks" | "ioPauses">;
  readonly storage: Pick<Storage, "paths" | "iscsi">;
}

/** The pools of files and LUNs of this host, and which of its VMs use them. */
export class LocalPools implements PoolUseCases {
  readonly #o: LocalPoolsOptions;
  readonly #iscsi: IscsiLuns;
  /**
   * The disks in each definition. The key is its summary, which stays the same object until the definition
   * changes.
   */
  readonly #defined = new WeakMap<DomainSummary, readonly string[]>();

  constructor(options: LocalPoolsOptions) {
    this.#o = options;
    this.#iscsi = new IscsiLuns(options.monitor, options.storage.iscsi);
  }

  list(): readonly UsedPool[] {
    const pools = this.#o.watch.list();
    const users = new Map(pools.map(({ path }) => [path, new Set<string>()]));
    const paths = [...users.keys()].sort((a, b) => b.length - a.length);
    for (const domain of this.#o.monitor.domains()) {
      for (const disk of this.#disksOf(domain)) {
        const pool = paths.find((path) => isBelow(disk, path));
        if (pool !== undefined) users.get(pool)?.add(domain.uuid);
      }
    }
    return pools.map((pool) => ({ ...pool, vms: [...users.get(pool.path) ?? []].sort() }));
  }

  async luns(): Promise<readonly UsedLun[]> {
    const { monitor, storage } = this.#o;
    const luns = new Map(
      (await storage.paths.luns()).map((lun) => [lun.name, { lun, vms: new Set<string>() }]),
    );
    for (const domain of monitor.domains()) {
      for (const disk of this.#disksOf(domain)) {
        const lun = storage.paths.lunAt(disk);
        if (lun === undefined) continue;
        const known = luns.get(lun.name) ?? { lun, vms: new Set() };
        known.vms.add(domain.uuid);
        luns.set(lun.name, known);
      }
    }
    const devices = Array.from(luns.values(), ({ lun, vms }) => ({ ...lun, vms: [...vms].sort() }));
    return [...devices, ...await this.#iscsi.list()];
  }

  volumeUsers(): ReadonlyMap<string, string> {
    return new Map(
      [...this.#o.monitor.domains()].flatMap((domain) =>
        this.#disksOf(domain).filter((path) => supports(path, "destroy") || inNetworkPool(path))
          .map((path) => [path, domain.uuid] as const)
      ),
    );
  }

  discover(portal: string): Promise<IscsiDiscovery> {
    return this.#iscsi.discover(portal);
  }

  paused(): ReadonlyMap<string, IoPause> {
    return this.#o.monitor.ioPauses;
  }

  /** The disks in the definition, and those that the guest has beside them. */
  #disksOf({ uuid, summary, xml }: LocalDomain): readonly string[] {
    const defined = this.#defined.get(summary) ??
      ifReadable(() => [...heldDisks(xml ?? "", "any"), ...Object.keys(retainedIn(xml ?? ""))]) ?? [];
    if (xml !== undefined) this.#defined.set(summary, defined);
    return [...defined, ...this.#o.monitor.guestDisks(uuid) ?? []];
  }
}
