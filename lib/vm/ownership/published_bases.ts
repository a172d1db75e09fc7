// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostMonitor } from "../../host/monitor.ts";
import { VirtxError } from "../../model/error.ts";
import { isBelow } from "../../model/paths.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import type { BaseRecord, BaseRecords } from "../../registry/base_record.ts";
import type { Registry } from "../../registry/registry.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { DefinitionIndex } from "./definition_index.ts";
import { disksIn, type FoundUsers, type HeldDisk, type UnseenOverlays } from "./disk_users.ts";
import type { LinkedClones } from "./linked_clones.ts";

const ON_OWN_DISK = "an image on that host's own disk";

/** Dependencies of {@link PublishedBases}. */
export interface PublishedBasesOptions {
  readonly records: Pick<BaseRecords, "list">;
  readonly registry: Registry;
  readonly index: Pick<DefinitionIndex, "search">;
  readonly clones: Pick<LinkedClones, "bases">;
  readonly storage: Pick<Storage, "paths" | "pools">;
  readonly monitor: Pick<HostMonitor, "uuid" | "domains">;
  /** The names of a VM and of a host, for messages. */
  readonly vmName: (uuid: string) => string;
  readonly hostName: (uuid: string) => string;
}

/** A VM with an image whose backing files this host cannot find. */
interface Suspect {
  readonly vm: string;
  /** Describes the image. */
  readonly image: string;
}

/**
 * Finds the backing files of overlays that this host cannot read: on another host's own disk, behind a
 * symbolic link that leads there, or in a pool that is not mounted here. It goes by what the hosts publish,
 * see CloneBases. A record lags, so a file in it only counts while its host has a VM that may need it.
 */
export class PublishedBases implements UnseenOverlays {
  readonly #o: PublishedBasesOptions;

  constructor(options: PublishedBasesOptions) {
    this.#o = options;
  }

  async held(wanted: readonly string[], except: string, seen: Promise<FoundUsers>): Promise<HeldDisk[]> {
    const { records, storage } = this.#o;
    const all = await records.list();
    const published = new Set(all.flatMap(basesIn).filter((path) => diskRef(path).isCommon));
    if (published.size === 0) return [];
    const same = await storage.paths.sameFiles(wanted, published);
    const { base: explained } = await seen;
    const held: HeldDisk[] = [];
    const openAmong = (bases: readonly string[]): readonly string[] =>
      same.filter(({ path, other }) => bases.includes(other) && !explained.has(path)).map(({ path }) => path)
        .filter((path) => !held.some((one) => one.path === path));

    for (const { host, local = [] } of all.filter(({ host }) => host !== this.#o.monitor.uuid)) {
      for (const { vm, bases } of local) {
        const paths = openAmong(bases);
        if (vm === except || paths.length === 0 || !await this.#exists(vm)) continue;
        const user = `${this.#describe(vm, host)}, as the backing file of ${ON_OWN_DISK}`;
        for (const path of paths) held.push({ path, use: "base", user });
      }
    }
    // Only a published file for which no overlay was found makes this look at the VMs of a host.
    for (const record of all) {
      const paths = openAmong(record.bases);
      const suspect = paths.length === 0 ? undefined : await this.#suspectOn(record, except);
      if (suspect === undefined) continue;
      const user = `${
        this.#describe(suspect.vm, record.host)
      }, perhaps as the backing file of ${suspect.image}`;
      for (const path of paths) held.push({ path, use: "perhaps", user });
    }
    return held;
  }

  async #suspectOn(record: BaseRecord, except: string): Promise<Suspect | undefined> {
    const { index, storage, monitor } = this.#o;
    if (record.host === monitor.uuid) return await this.#suspectHere(except);
    // The index rules out the VMs whose files this host sees as their own host does.
    const isDisk = (path: string): boolean => isLocalFile(storage, path);
    const found = index.search({ hosts: [record.host], isDisk, bases: true, live: true });
    for await (const { host, vm, xml } of found) {
      if (vm === except || host !== record.host) continue;
      for (const { source, isRaw } of disksIn(xml, []).disks) {
        if (isRaw) continue;
        if (typeof source !== "string") return { vm, image: `a volume of its storage pool "${source.pool}"` };
        const { medium, isCommon } = diskRef(source);
        if (medium !== "file") continue;
        // The record names the VMs that need files for such images, unless 0.3 has written it.
        if (record.local !== undefined && isLocalFile(storage, source)) continue;
        if (!isCommon) return { vm, image: ON_OWN_DISK };
        const unseen = await this.#unseenInChain(source);
        if (unseen !== undefined) return { vm, image: `"${unseen}", which this host cannot read` };
      }
    }
    return undefined;
  }

  async #suspectHere(except: string): Promise<Suspect | undefined> {
    const { storage, monitor } = this.#o;
    const unmounted = await storage.pools.unmounted();
    for (const { uuid: vm, xml = "" } of unmounted.length === 0 ? [] : monitor.domains()) {
      const pool = vm === except ? undefined : poolOfImageIn(xml, unmounted);
      if (pool !== undefined) return { vm, image: `an image in "${pool}", which is not mounted` };
    }
    return undefined;
  }

  /** The first file of an image's chain that this host lacks, or in whose place it may have another. */
  async #unseenInChain(image: string): Promise<string | undefined> {
    const { storage, clones } = this.#o;
    try {
      const { bases, unread } = await clones.bases(new Map([[image, ""]]));
      if (unread.size > 0) return image;
      for (const path of [image, ...bases.keys()].filter((path) => diskRef(path).inFilePool)) {
        const target = await storage.paths.targetInPools(path);
        if (target === undefined || storage.pools.isLocal(target)) return path;
      }
      return undefined;
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      return image;
    }
  }

  async #exists(vm: string): Promise<boolean> {
    const { registry } = this.#o;
    return (await registry.everywhere(vm)).length > 0 || (await registry.live.everywhere(vm)).length > 0;
  }

  #describe(vm: string, host: string): string {
    return `VM "${this.#o.vmName(vm)}" (${vm}) of host ${this.#o.hostName(host)}`;
  }
}

/** Whether other hosts may have another file at this path, or none. */
export function isLocalFile({ pools }: Pick<Storage, "pools">, path: string): boolean {
  const { medium, isCommon } = diskRef(path);
  return medium === "file" && !isCommon || pools.isLocal(path);
}

/** The first of these pools in which a definition has an image that can have a backing file. */
export function poolOfImageIn(xml: string, pools: readonly string[]): string | undefined {
  const images = disksIn(xml, []).disks.filter(({ isRaw }) => !isRaw);
  return pools.find((pool) =>
    images.some(({ source }) => typeof source === "string" && isBelow(source, pool))
  );
}

function basesIn({ bases, local = [] }: BaseRecord): readonly string[] {
  return [...bases, ...local.flatMap((vm) => vm.bases)];
}
