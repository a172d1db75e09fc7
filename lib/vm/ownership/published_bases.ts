// SPDX-License-Identifier: GPL-2.0-or-later
import { diskRef } from "../../model/storage/disk_ref.ts";
import type { BaseRecord, BaseRecords } from "../../registry/base_record.ts";
import type { Registry } from "../../registry/registry.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { type Depth, type DiskHolders, disksIn, type HeldDisk } from "./disk_users.ts";

/** Dependencies of {@link PublishedBases}. */
export interface PublishedBasesOptions {
  readonly records: Pick<BaseRecords, "list">;
  readonly registry: Registry;
  readonly storage: Pick<Storage, "paths" | "pools">;
  /** The UUID of this host. */
  readonly host: string;
  /** The names of a VM and of a host, for messages. */
  readonly vmName: (uuid: string) => string;
  readonly hostName: (uuid: string) => string;
}

/**
 * Finds the backing files of overlays on other hosts' own disks. Only those hosts can read the overlays, so
 * this goes by what they publish, see CloneBases. A record lags, so it only counts while its VM exists.
 */
export class PublishedBases implements DiskHolders {
  readonly #o: PublishedBasesOptions;

  constructor(options: PublishedBasesOptions) {
    this.#o = options;
  }

  async held(wanted: readonly string[], except: string, depth: Depth = {}): Promise<readonly HeldDisk[]> {
    if (!depth.bases || depth.isPreliminary) return [];
    const { records, storage, host, vmName, hostName } = this.#o;
    const others = (await records.list()).filter((record) => record.host !== host);
    const published = new Set(others.flatMap(basesOfLocalImages).filter((path) => diskRef(path).isCommon));
    if (published.size === 0) return [];
    const same = await storage.paths.sameFiles(wanted, published);
    const open = new Set(same.map(({ other }) => other));
    const held: HeldDisk[] = [];
    for (const record of others) {
      if (!basesOfLocalImages(record).some((path) => open.has(path))) continue;
      for (const { vm, bases } of record.local ?? await this.#suspectsOn(record)) {
        const needed = bases.filter((path) => open.has(path));
        if (vm === except || needed.length === 0 || !await this.#exists(vm)) continue;
        const use = record.local ? "base" : "perhaps";
        const user = `VM "${vmName(vm)}" (${vm}) of host ${hostName(record.host)}, ` +
          `${record.local ? "" : "perhaps "}as the backing file of an image on that host's own disk`;
        for (const path of needed) {
          // The record has the whole chain, so the header need not be read.
          held.push({ path, use, user, isRaw: true });
          if (record.local) open.delete(path);
        }
      }
    }
    return held;
  }

  /** Hosts up to 0.3 do not tell which VM needs a file. It may be any that has a local image. */
  async #suspectsOn({ host, bases }: BaseRecord): Promise<NonNullable<BaseRecord["local"]>> {
    const { registry, storage } = this.#o;
    const theirs = registry.of(host);
    const suspects: string[] = [];
    for (const vm of await theirs.list()) {
      const { disks } = disksIn(await theirs.skim(vm) ?? "", []);
      const hasLocalImage = disks.some(({ source, isRaw }) =>
        !isRaw && (typeof source !== "string" || isLocalFile(storage, source))
      );
      if (hasLocalImage) suspects.push(vm);
    }
    return suspects.map((vm) => ({ vm, bases }));
  }

  async #exists(vm: string): Promise<boolean> {
    const { registry } = this.#o;
    return (await registry.everywhere(vm)).length > 0 || (await registry.live.everywhere(vm)).length > 0;
  }
}

/** Whether other hosts may have another file at this path, or none. */
export function isLocalFile({ pools }: Pick<Storage, "pools">, path: string): boolean {
  const { medium, isCommon } = diskRef(path);
  return medium === "file" && !isCommon || pools.isLocal(path);
}

function basesOfLocalImages({ bases, local }: BaseRecord): readonly string[] {
  return local?.flatMap((vm) => vm.bases) ?? bases;
}
