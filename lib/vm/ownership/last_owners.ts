// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { parseSummary } from "../../domain_xml/summary.ts";
import { diskPathProblem, diskRef, needsLease, supports } from "../../model/storage/disk_ref.ts";
import { deviceKey, imageKey } from "../../model/storage/lease_key.ts";
import type { Generation } from "../../registry/generations.ts";
import type { LastOwner, LastOwnerRecords } from "../../registry/ownership.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { DiskIdentity } from "../../storage/drivers/driver.ts";
import { isSameOrCopy } from "../../storage/drivers/file_mark.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { allDisks, type CustomField, outlivesVm } from "../../model/vm.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { ignoring } from "../../model/error.ts";
import { teamsOf } from "../../model/access/teams.ts";
import { isInScope, type Scoped, type VmScope } from "../../model/access/vm_scope.ts";
import type { KeptDisk } from "../../model/api.gen.ts";
import { stackOf } from "../../model/stack.ts";
import type { Clock } from "../../std/clock.ts";
import type { VmOwners } from "./vm_owners.ts";

/** A pool that hangs must not keep a VM from losing a disk there. */
const IDENTIFY_MS = 10_000;
const READS_AT_ONCE = 16;
/** So many of the VMs that had a disk before are remembered. Only those in the trash can still return. */
const EARLIER_OWNERS_MAX = 16;

type FoundDisk = DiskIdentity & Pick<LastOwner, "mark">;

/** A record with the name and the tags that its VM has now, or had last. */
export interface OwnedDisk extends LastOwner {
  /** The host of that VM, which need not be the one that has the disk. */
  readonly vmHost: string;
}

/** Whether a detached disk belongs to a scope. */
export function isDiskInScope({ name, custom, vmHost: host }: OwnedDisk, scope: VmScope): boolean {
  return isInScope({ name, custom, host }, scope);
}

/** Dependencies of {@link LastOwners}. */
export interface LastOwnersOptions {
  readonly records: LastOwnerRecords;
  readonly storage: Pick<Storage, "disks" | "paths" | "pools">;
  readonly hostUuid: string;
  /** Those of all tokens and groups, which say what a team is. */
  readonly scopes?: () => readonly (VmScope | undefined)[];
  readonly vmOwners?: VmOwners;
  readonly clock?: Clock;
  readonly log: Logger;
}

/**
 * Remembers which VM last wrote to a detached disk; {@link VmOwners} says whose that VM is. A failed write is
 * only logged: a full storage must not prevent a deletion, and a disk without a record is closed to all
 * scoped tokens.
 */
export class LastOwners {
  readonly #o: LastOwnersOptions;
  /** The records by key and generation, as {@link all} last saw them. */
  #seen: ReadonlyMap<string, LastOwner | undefined> = new Map();

  constructor(options: LastOwnersOptions) {
    this.#o = options;
  }

  get vmOwners(): VmOwners | undefined {
    return this.#o.vmOwners;
  }

  /**
   * Records the VM of a domain XML as the owner of disks that it loses. May be repeated.
   * @param isLate whether another VM may have had them since; its record then stays
   */
  async record(paths: readonly string[], xml: string, isLate = false): Promise<void> {
    await this.#each(paths, async (path, key) => {
      const value = await this.#describe(path, xml);
      if (value !== undefined) await this.#write(key, value, isLate);
    });
  }

  /**
   * Marks those of the disks that leave the VM of `xml` with `keep`. This write must not be lost, or the VM
   * or its successor would get empty ones. So it throws, and the journal repeats it.
   * @param newXml the VM's next definition. A disk that is in it with another file has not left
   */
  async keep(paths: readonly string[], xml: string, isLate: boolean, newXml?: string): Promise<void> {
    if (paths.length === 0) return;
    const { storage, hostUuid: host, clock = Date.now } = this.#o;
    const { uuid: vm, name, custom } = parseSummary(xml);
    const staying = newXml === undefined ? [] : allDisks(showDomain(vm, newXml).def).map(({ id }) => id);
    for (const { path, id, label = "" } of allDisks(showDomain(vm, xml).def).filter(outlivesVm)) {
      if (!paths.includes(path) || staying.includes(id)) continue;
      const disk = await this.#identify(path) ?? { identity: "", sizeMiB: 0 };
      const kept = { label, isLocal: storage.pools.isLocal(path), since: clock() };
      await this.#write(this.#key(path), { ...disk, path, id, vm, name, custom, host, kept }, isLate);
    }
  }

  /** The records of the disks that wait for a successor, unless those are known to be gone. */
  async kept(matches: (owner: OwnedDisk) => boolean = () => true): Promise<readonly OwnedDisk[]> {
    const { records, log } = this.#o;
    const all: { readonly key: string; readonly record: Generation<LastOwner>; readonly owner: LastOwner }[] =
      [];
    await forEachConcurrently(READS_AT_ONCE, await records.keys(), async (key) => {
      // Not at a glance: another host may just have deleted the VM.
      const record = await records.read(key).catch(ignoring("conflict"));
      if (record?.value?.kept) all.push({ key, record, owner: record.value });
    });
    const vms = await this.#o.vmOwners?.ofAll(all.map(({ owner }) => owner.vm));
    const found: OwnedDisk[] = [];
    await forEachConcurrently(READS_AT_ONCE, all, async ({ key, record, owner }) => {
      const owned = ownedBy(owner, vms?.get(owner.vm));
      if (!matches(owned)) return;
      const disk = await this.#lookAt(owner);
      if (disk === "gone") return;
      found.push(owned);
      if (
        disk?.mark === undefined ||
        (disk.identity === owner.identity && disk.mark.modified === owner.mark?.modified)
      ) return;
      // The record has no mark yet, or the file was changed or copied. Keep up, or the next copy is lost.
      await records.replace(key, record.generation, { ...owner, ...disk, born: disk.born }, record.write)
        .catch(unlessDefect(log, "cannot update the record of a kept disk", { key }));
    });
    return found.sort((a, b) => a.path < b.path ? -1 : 1);
  }

  /** {@link kept}, as the API shows them. */
  async keptDisks(matches: (owner: OwnedDisk) => boolean): Promise<readonly KeptDisk[]> {
    return (await this.kept(matches)).map(({ path, id, kept, sizeMiB, vm, name, custom, host, mark }) => ({
      path,
      ...id !== undefined && { id },
      label: kept?.label ?? "",
      size: sizeMiB,
      vm,
      name,
      stack: stackOf(name, custom) ?? "",
      teams: this.teamsOf(custom),
      since: kept?.since ?? (Math.floor(Number(mark?.modified) / 1e6) || 0),
      host: kept?.isLocal ? host : "",
    }));
  }

  /** The teams that own a VM with these custom fields, and the disks that it leaves. */
  teamsOf(custom: readonly CustomField[]): readonly string[] {
    return teamsOf(custom, this.#o.scopes?.() ?? []);
  }

  /** Whether it is certain that the disk which a VM has left at a path is no longer there. */
  async isGone(path: string): Promise<boolean> {
    const owner = await this.recorded(path);
    return owner === undefined || await this.#lookAt(owner) === "gone";
  }

  /** The recorded disk as it is now. Undefined if unknown: a pool that is away or hangs proves nothing. */
  async #lookAt(owner: LastOwner): Promise<FoundDisk | "gone" | undefined> {
    const { storage, hostUuid, log } = this.#o;
    const { path } = owner;
    if (owner.kept?.isLocal && owner.host !== hostUuid) return undefined;
    const look = async (): Promise<FoundDisk | "gone" | undefined> => {
      if (diskRef(path).inFilePool) await storage.pools.requireMounted(path);
      if (await storage.disks.mark(path) === undefined) return "gone";
      const now = await this.#identify(path);
      if (now === undefined || owner.identity === "") return undefined;
      return isSameDisk(now, owner) ? now : "gone";
    };
    const looking = look().catch(unlessDefect(log, "cannot look at a kept disk", { path }));
    return await settlesWithin(IDENTIFY_MS, looking) && await looking || undefined;
  }

  async #write(key: string, value: LastOwner, isLate: boolean): Promise<void> {
    await this.#o.records.update(key, (now) => {
      const isOvertaken = isLate && now?.value !== undefined && now.value.vm !== value.vm;
      return Promise.resolve(isOvertaken ? undefined : { value: following(now?.value, value) });
    });
  }

  /**
   * Ends the claims of earlier owners: the disks now belong to the VM of `xml`, or are deleted.
   * @param created those that are new files, which may have the inode of a deleted one
   */
  async supersede(paths: readonly string[], xml?: string, created: readonly string[] = []): Promise<void> {
    await this.#each(paths, async (path, key) => {
      if (await this.#o.records.glance(key) === 0) return;
      const value = xml === undefined ? undefined : await this.#describe(path, xml);
      await this.#o.records.update(key, (now) => {
        const previous = created.includes(path) ? undefined : now?.value;
        return Promise.resolve(now?.value && { value: value && following(previous, value) });
      });
    });
  }

  /** The record for a path as it was written, whatever is there now. */
  async recorded(path: string): Promise<LastOwner | undefined> {
    if (diskPathProblem(path)) return undefined;
    return (await this.#o.records.read(this.#key(path)))?.value;
  }

  /** The owner of the disk that `host` has at a path. Undefined if another disk has taken its place. */
  async find(path: string, host: string): Promise<OwnedDisk | undefined> {
    const owner = await this.#find(path, host);
    return owner && ownedBy(owner, await this.#o.vmOwners?.of(owner.vm));
  }

  async #find(path: string, host: string): Promise<LastOwner | undefined> {
    const { storage, hostUuid } = this.#o;
    const owner = await this.recorded(path);
    if (owner === undefined) return undefined;
    const now = await this.#identify(path);
    const isSame = now !== undefined && isSameDisk(now, owner);
    if (now && diskRef(path).isCommon && !storage.pools.isLocal(path)) return isSame ? owner : undefined;
    // Each host may have another disk at this path, and only that host can look at it.
    const isThere = host === hostUuid ? isSame : owner.path === path && diskRef(path).isCommon;
    return owner.host === host && isThere ? owner : undefined;
  }

  /** {@link find} for this host. */
  here(path: string): Promise<LastOwner | undefined> {
    return this.find(path, this.#o.hostUuid).catch(ignoring("conflict"));
  }

  /** The matching records of files and volumes that this host still finds. A VM may have them again. */
  async owned(matches: (owner: OwnedDisk) => boolean): Promise<readonly OwnedDisk[]> {
    const { vmOwners, hostUuid, log } = this.#o;
    const all = await this.all();
    const vms = await vmOwners?.ofAll(all.map(({ vm }) => vm));
    const found: OwnedDisk[] = [];
    await forEachConcurrently(READS_AT_ONCE, all, async (record) => {
      const { path } = record;
      const owner = ownedBy(record, vms?.get(record.vm));
      if (!matches(owner) || (needsLease(path) && !supports(path, "create"))) return;
      // One absent pool must not block all tokens.
      const isThere = await this.#find(path, hostUuid)
        .catch(unlessDefect(log, "cannot find the last owner of a disk", { path }));
      if (isThere) found.push(owner);
    });
    return found;
  }

  /** All records as they were written, except damaged ones. */
  async all(): Promise<readonly LastOwner[]> {
    const { records, log } = this.#o;
    const seen = new Map<string, LastOwner | undefined>();
    await forEachConcurrently(READS_AT_ONCE, await records.keys(), async (key) => {
      const version = `${key}/${await records.glance(key)}`;
      if (this.#seen.has(version)) seen.set(version, this.#seen.get(version));
      else {
        await records.read(key).then((record) => seen.set(version, record?.value))
          .catch(unlessDefect(log, "cannot read the last owner of a disk", { key }));
      }
    });
    this.#seen = seen;
    return [...seen.values()].filter((owner) => owner !== undefined);
  }

  async #each(paths: readonly string[], task: (path: string, key: string) => Promise<void>): Promise<void> {
    for (const path of paths) {
      try {
        await task(path, this.#key(path));
      } catch (error) {
        logFailure(this.#o.log, "warn", "cannot record the last owner of a disk", error, { path });
      }
    }
  }

  /** All paths and partitions of a LUN share a key, so a new owner of one ends the claims on the others. */
  #key(path: string): string {
    if (diskRef(path).identity !== "wwn") return imageKey(path) ?? deviceKey(path);
    return deviceKey(this.#o.storage.paths.worldWideName(path)?.replace(/-part\d+$/, "") ?? path);
  }

  async #describe(path: string, xml: string): Promise<LastOwner | undefined> {
    const disk = await this.#identify(path);
    const { uuid: vm, name, custom } = parseSummary(xml);
    const id = allDisks(showDomain(vm, xml).def).find((one) => one.path === path)?.id;
    return disk && { ...disk, path, ...id && { id }, vm, name, custom, host: this.#o.hostUuid };
  }

  async #identify(path: string): Promise<FoundDisk | undefined> {
    const { storage, log } = this.#o;
    if (diskRef(path).identity === "wwn") {
      const [identity, device] = [storage.paths.worldWideName(path), storage.paths.identifyDevice(path)];
      return identity && device ? { identity, sizeMiB: device.sizeMiB } : undefined;
    }
    const found = storage.disks.identify(path, { atGlance: true })
      .then(async (disk) =>
        diskRef(path).inFilePool ? { ...disk, mark: await storage.disks.mark(path) } : disk
      )
      .catch(unlessDefect(log, "cannot identify a disk", { path }));
    return await settlesWithin(IDENTIFY_MS, found) && await found || undefined;
  }
}

function ownedBy(record: LastOwner, vm: Scoped = record): OwnedDisk {
  return { ...record, name: vm.name, custom: vm.custom, vmHost: vm.host ?? record.host };
}

/** The next record of a path. If it is for the same file, it remembers who had that before. */
function following(previous: LastOwner | undefined, next: LastOwner): LastOwner {
  if (previous === undefined || !isSameDisk(next, previous)) return next;
  const earlier = [...new Set([...previous.earlier ?? [], previous.vm])].filter((vm) => vm !== next.vm);
  return earlier.length === 0 ? next : { ...next, earlier: earlier.slice(-EARLIER_OWNERS_MAX) };
}

function isSameDisk(now: Pick<LastOwner, "identity" | "born" | "mark">, owner: LastOwner): boolean {
  if (now.mark && owner.mark && isSameOrCopy(now.mark, owner.mark)) return true;
  return now.identity === owner.identity && (!now.born || !owner.born || now.born === owner.born);
}
