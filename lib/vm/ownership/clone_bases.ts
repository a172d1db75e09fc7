// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { chainsIn } from "../../domain_xml/copies/snapshots.ts";
import { usedDisks } from "../../domain_xml/writable_disks.ts";
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { DefinedDomain, LocalDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import type { BaseRecords } from "../../registry/base_record.ts";
import type { Registry } from "../../registry/registry.ts";
import { isSameData } from "../../std/json.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { DiskPaths } from "./disk_paths.ts";
import type { DiskUsers } from "./disk_users.ts";
import { baseOfClone, type LinkedClones } from "./linked_clones.ts";
import { isLocalFile, poolOfImageIn } from "./published_bases.ts";
import { disksOf } from "./registered_disks.ts";
import { undefinedVms } from "./undefined_disks.ts";

/** Dependencies of {@link CloneBases}. */
export interface CloneBasesOptions {
  readonly hypervisor: Pick<Hypervisor, "poolDirectory">;
  readonly monitor: {
    readonly uuid: string;
    domains(): Iterable<Pick<LocalDomain, "uuid" | "xml" | "ts">>;
    domain(uuid: string): unknown;
  };
  readonly registry: Pick<Registry, "glance" | "list" | "skim">;
  readonly records: Pick<BaseRecords, "list" | "peek" | "write" | "remove">;
  readonly storage: Pick<Storage, "paths" | "pools" | "refusal">;
  readonly clones: Pick<LinkedClones, "bases">;
  readonly diskUsers: Pick<DiskUsers, "find">;
  /** The name of a VM, for messages. */
  readonly vmName: (uuid: string) => string;
  readonly log: Logger;
}

/** The backing files of a VM's images, with the state of the VM when they were read. */
interface KnownBases extends Pick<LocalDomain, "xml" | "ts"> {
  readonly bases: readonly string[];
  /** Those that other hosts cannot find by themselves. See BaseRecord.local. */
  readonly hidden: readonly string[];
  /** The files of the images and of their whole chains. */
  readonly files: readonly string[];
  /** The stamps of those files before their headers were read. See {@link stampOf}. */
  readonly stamp: string | undefined;
  /** Whether the look before had the same stamp. Two writes within a tick of the clock get the same one. */
  readonly isSettled: boolean;
}

/**
 * Keeps a VM from starting with a disk that is the backing file of another VM's image. The VM's first write
 * would destroy that image, and QEMU's locks only protect the images of running guests.
 *
 * Each host publishes the backing files of its VMs' images. So a start has to read all definitions only if
 * the VM has such a disk.
 */
export class CloneBases {
  readonly #o: CloneBasesOptions;
  readonly #known = new Map<string, KnownBases>();
  /** Why the images of a VM could not be read the last time. Undefined if all could. */
  #failure: string | undefined;

  constructor(options: CloneBasesOptions) {
    this.#o = options;
  }

  /**
   * Brings this host's record up to date. Only images of VMs that have changed or run, or that have hidden
   * backing files and were written to, are read. While the backing files of some images are unknown, nothing
   * is taken out of the record: a needless entry only causes a check, but a missing one may let a VM destroy
   * the clones.
   */
  async tell(): Promise<void> {
    const { monitor, records, storage } = this.#o;
    if (await storage.refusal({ atGlance: true }) !== undefined) return;
    const hasReadAll = await this.#look();
    const told = await records.peek(monitor.uuid);
    const known = [...this.#known.values()].flatMap(({ bases }) => bases);
    const wouldShrink = told?.bases.some((path) => !known.includes(path)) ?? false;
    const hasUnmounted = wouldShrink && await this.#forgetUnmounted();
    const isComplete = hasReadAll && !hasUnmounted;
    const bases = [...new Set([...known, ...isComplete ? [] : told?.bases ?? []])].sort();
    const hidden = new Map(isComplete ? [] : told?.local?.map(({ vm, bases }) => [vm, bases]));
    for (const [vm, known] of this.#known) if (known.hidden.length > 0) hidden.set(vm, known.hidden);
    // A record of 0.3 does not say which VM needs a file. It has to keep that form until all are known.
    const isVague = !isComplete && told !== undefined && told.local === undefined;
    const local = isVague
      ? undefined
      : [...hidden.keys()].sort().map((vm) => ({ vm, bases: hidden.get(vm) ?? [] }));
    if (bases.length === 0) {
      if (told !== undefined) await records.remove(monitor.uuid);
    } else if (!isSameData([bases, local], [told?.bases, told?.local])) {
      await records.write({ host: monitor.uuid, bases, ...local && { local } });
    }
  }

  /**
   * The backing files of a VM's images, without those of its own snapshots, as {@link tell} has read them.
   * Undefined unless it has done so for this definition.
   */
  known(vm: string, xml: string): readonly string[] | undefined {
    const known = this.#known.get(vm);
    return known?.xml === xml ? known.bases : undefined;
  }

  /**
   * An image in a pool that is not mounted looks like one without a backing file, so it has to be read again.
   * Returns whether a VM has one.
   */
  async #forgetUnmounted(): Promise<boolean> {
    const unmounted = await this.#o.storage.pools.unmounted();
    if (unmounted.length === 0) return false;
    const unread = [...this.#known].filter(([, { xml = "" }]) => poolOfImageIn(xml, unmounted) !== undefined);
    for (const [vm] of unread) this.#known.delete(vm);
    return unread.length > 0;
  }

  /** Returns whether the bases of all VMs are known. */
  async #look(): Promise<boolean> {
    const { hypervisor, monitor, registry, clones, log } = this.#o;
    const diskPaths = new DiskPaths(hypervisor);
    const domains = new Map(Array.from(monitor.domains(), (domain) => [domain.uuid, domain]));
    for await (const { vm, xml } of undefinedVms(this.#o, await registry.glance())) {
      domains.set(vm, { uuid: vm, xml, ts: 0 });
    }
    const gone = [...this.#known.keys()].filter((uuid) => !domains.has(uuid));
    for (const uuid of gone) this.#known.delete(uuid);
    // They may have moved to another host, which publishes them only later.
    let isComplete = gone.length === 0;
    let failure: unknown;
    const stamps = await this.#stamps();
    for (const { uuid, xml, ts } of domains.values()) {
      const known = this.#known.get(uuid);
      const isUnchanged = known?.xml === xml && known?.ts === ts; // the clock may have been set back
      // Other hosts cannot check hidden backing files, so only this one notices that an image was flattened.
      if (isUnchanged && known.hidden.length === 0) continue;
      const stamp = isUnchanged ? stampOf(known.files, stamps) : undefined;
      const isSettled = stamp !== undefined && stamp === known?.stamp;
      if (isSettled && known?.isSettled) continue;
      if (xml === undefined) { // libvirt does not tell it now
        isComplete = false;
        continue;
      }
      const layered = ifReadable(() => usedDisks(xml))?.disks.filter(({ isRaw }) => !isRaw) ?? [];
      try {
        const images = await diskPaths.ofAll(layered.map(({ source }) => source));
        // A missing file, as on a disk that is not mounted, must not pass for a flattened one.
        if (isUnchanged && !await this.#allExist([...images, ...known.bases])) continue;
        const { bases, unread } = await clones.bases(new Map(images.map((image) => [image, ""])));
        for (const error of unread.values()) throw error;
        // The disk's ownership record protects the files below the VM's own snapshot overlays.
        const own = [...ifReadable(() => chainsIn(xml))?.values() ?? []].flatMap((chain) => chain.slice(1));
        const foreign = [...bases.keys()].filter((base) => !own.includes(base));
        const hidden = await this.#hidden(images, foreign);
        const files = [...images, ...bases.keys()].filter((path) => diskRef(path).medium === "file");
        this.#known.set(uuid, { xml, ts, bases: foreign, hidden, files, stamp, isSettled });
      } catch (error) {
        if (isDefect(error)) throw error;
        isComplete = false;
        failure ??= error;
      }
    }
    const reason = failure === undefined ? undefined : errorMessage(failure);
    if (reason !== undefined && reason !== this.#failure) {
      logFailure(log, "warn", "cannot publish the backing files of all images yet", failure);
    }
    this.#failure = reason;
    return isComplete;
  }

  /** For the VMs with hidden backing files. Leaves out shared storage outside /vms/ds, which may hang. */
  async #stamps(): Promise<ReadonlyMap<string, string>> {
    const watched = this.#known.values().filter(({ hidden }) => hidden.length > 0);
    const files = [...new Set(watched.flatMap(({ files }) => files))];
    return await this.#o.storage.paths.stamps(files, files.filter((path) => diskRef(path).inFilePool));
  }

  /** It does not ask shared storage outside /vms/ds either, where no header is read. */
  async #allExist(paths: readonly string[]): Promise<boolean> {
    const files = paths.filter((path) => {
      const { medium, inFilePool } = diskRef(path);
      return medium === "file" && (inFilePool || !this.#o.storage.paths.isOnSharedMount(path));
    });
    const found = await Promise.all(files.map((path) => this.#o.storage.paths.exists(path)));
    return !found.includes(false);
  }

  /** The backing files of a VM by their common paths, unless every host can follow the chains. */
  async #hidden(images: readonly string[], bases: readonly string[]): Promise<readonly string[]> {
    const { storage } = this.#o;
    if (bases.length === 0 || ![...images, ...bases].some((path) => isLocalFile(storage, path))) return [];
    const common = await Promise.all(
      bases.map(async (path) => diskRef(path).isCommon ? path : await storage.paths.commonPath(path)),
    );
    return common.filter((path) => path !== undefined).sort();
  }

  /**
   * Makes sure that a VM may start, or that its disks may be written to in another way.
   * @throws VirtxError disk_in_use if the VM writes to the backing file of an image, which the message names
   */
  async requireNone({ uuid, xml }: DefinedDomain, verb = "start"): Promise<void> {
    const disks = disksOf(xml) ?? [];
    // No host publishes snapshot overlays, but virsh can give one to another VM.
    const clone = await this.#cloneOf(uuid, [
      ...await this.#published(disks),
      ...disks.filter(isSnapshotFile),
    ]);
    if (clone === undefined) return;
    throw new VirtxError(
      "disk_in_use",
      msg`Cannot ${safe(verb)} VM "${this.#o.vmName(uuid)}": ${baseOfClone(...clone)}`,
    );
  }

  /** Why a snapshot layer that its VM no longer needs has to stay. Undefined if it may be removed. */
  async whyNeeded(vm: string, layer: string): Promise<string | undefined> {
    const [, user] = await this.#cloneOf(vm, await this.#published([layer])) ?? [];
    return user &&
      `"${layer}" is kept for ${user}; delete that VM, or flatten its image (qemu-img rebase -b "")`;
  }

  /** The disks that a host has published as backing files, by any path. */
  async #published(disks: readonly string[]): Promise<readonly string[]> {
    const { monitor, records, storage } = this.#o;
    const told = (await records.list()).flatMap(({ host, bases, local = [] }) =>
      host === monitor.uuid
        ? bases
        : [...bases.filter((path) => diskRef(path).isCommon), ...local.flatMap((vm) => vm.bases)]
    );
    const same = told.length === 0 ? [] : await storage.paths.sameFiles(disks, new Set(told));
    return same.map(({ path }) => path);
  }

  /** One of these disks that another VM's image builds on, if any, with a description of that VM. */
  async #cloneOf(vm: string, suspects: readonly string[]): Promise<[string, string] | undefined> {
    const { base, perhaps } = await this.#o.diskUsers.find([...new Set(suspects)], vm, { bases: true });
    const [clone] = [...base, ...perhaps];
    return clone;
  }
}

/** Changes when one of the files is written to or replaced. Undefined if it might not, as behind a link. */
function stampOf(files: readonly string[], stamps: ReadonlyMap<string, string>): string | undefined {
  const found = files.map((path) => stamps.get(path));
  return found.includes("") ? undefined : JSON.stringify(found);
}
