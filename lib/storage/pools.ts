// SPDX-License-Identifier: GPL-2.0-or-later
import { basename, dirname } from "node:path/posix";
import { VirtxError } from "../model/error.ts";
import { imageKey } from "../model/storage/lease_key.ts";
import { IMAGES_ROOT, isBelow, OWN_DIRECTORY, SHARED_ROOT } from "../model/paths.ts";
import { missedLocksRemedy, missedLocksText, worstPerHost } from "./check_failures.ts";
import { type HostFailure, isPoolPath } from "../model/storage/pool.ts";
import { mention, type MessageLike, msg, safe } from "../model/message.ts";
import { errnoCode } from "../posix/errno.ts";
import type { Libc } from "../posix/libc.ts";
import { isForSeveralHosts, type Mount, mountOf, MOUNTS_FILE, mountsParser } from "../posix/mounts.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { FileSystemFacts } from "../posix/structs.ts";
import type { Tree } from "../posix/tree.ts";
import type { FaultHook } from "../std/fault.ts";
import { FailedChecks, type FileSystemIdentity, isAbout } from "./failed_checks.ts";
import { decodeStorageId, encodeStorageId, ID_FILE, type StorageId } from "./storage_id.ts";
import { asTaken, vmDirectory } from "../model/definition/new_paths.ts";

/** The directory of the records on the shared storage. */
const RECORDS = `${OWN_DIRECTORY}/pools`;
/** More than an id file ever has. */
const ID_LIMIT_BYTES = 4_096;

/** By how much the free space of two datasets may differ because of writes between their measurements. */
const FREE_TOLERANCE = 0.02;

export interface PoolsOptions {
  readonly libc: Pick<Libc, "readKernelFile">;
  /** The shared storage, /vms. */
  readonly tree: Tree;
  readonly hostUuid?: string;
  /** Fault points: `pool.` and `recorded`, `identified`, `added`, `unrecorded`, `forgotten`. */
  readonly fault?: FaultHook | undefined;
}

/**
 * The file systems that are mounted below /vms/ds. If one is not mounted, its mount point is an ordinary
 * directory: new disks would be written below the mount, and deleted ones would seem to be gone already. So
 * the first host that has a mount point records it on the shared storage, and hosts where nothing is mounted
 * there change nothing below it, until an administrator removes the record.
 *
 * A file system that several hosts can use has an id, which is recorded as well. Where another one is mounted
 * in its place, the same paths are other files, so no VM of that host may use them. File systems that only
 * one host can use differ anyway. Beside the id is the path at which all hosts have to mount the file system:
 * otherwise one file has two paths, and two VMs could get it.
 */
export class Pools {
  readonly failedChecks: FailedChecks;
  readonly #o: PoolsOptions;
  readonly #mountsIn = mountsParser();
  /** What this host has mounted, by the mount point. All are recorded. */
  #mounted: ReadonlyMap<string, Mount> = new Map();

  constructor(options: PoolsOptions) {
    this.#o = options;
    this.failedChecks = new FailedChecks(options.tree);
  }

  /**
   * What this host has mounted below /vms/ds now, by the path there.
   * @param all everything that it has mounted, for callers that know it already
   */
  mounted(all = this.#mountsIn(this.#o.libc.readKernelFile(MOUNTS_FILE))): ReadonlyMap<string, Mount> {
    const root = `${this.#o.tree.root}/ds`;
    const mounts = all.filter(({ path }) => isBelow(path, root));
    return new Map(mounts.map((mount) => [`${IMAGES_ROOT}${mount.path.slice(root.length)}`, mount]));
  }

  /** Whether this host has a pool at a directory, or any host has recorded one there. */
  async isMountPoint(directory: string): Promise<boolean> {
    if (!isBelow(directory, IMAGES_ROOT)) return false;
    if (this.mounted().has(directory)) return true;
    const { tree } = this.#o;
    const record = await onStorage(
      msg`Cannot read the records of pools`,
      () => tree.files.lstat(tree.at(recordOf(directory))),
    );
    return record !== undefined;
  }

  /** The mount points that {@link vmDirectory} must avoid for a VM in a pool, as taken paths. */
  async takenFor(vmName: string, pool: string = SHARED_ROOT): Promise<ReadonlySet<string>> {
    const taken = new Set<string>();
    while (true) {
      const directory = vmDirectory(vmName, pool, taken);
      if (!await this.isMountPoint(directory)) return taken;
      taken.add(asTaken(directory));
    }
  }

  /** Whether a path is in a pool whose file system only this host can use. */
  isLocal(path: string): boolean {
    return [...this.mounted()].some(([at, mount]) => isBelow(path, at) && !isForSeveralHosts(mount));
  }

  /**
   * The mount points of the pools that have the same free space as this one, sorted and with itself. Pools
   * that differ in size have quotas of their own. So have ZFS datasets that differ in free space.
   * @param pool a mount point, or /vms/ds. A URL shares with nothing
   */
  async sharingRoom(pool: string): Promise<readonly string[]> {
    const { libc, tree } = this.#o;
    const all = this.#mountsIn(libc.readKernelFile(MOUNTS_FILE));
    const mounts = new Map([[IMAGES_ROOT, mountOf(`${tree.root}/ds`, all)], ...this.mounted(all)]);
    const own = mounts.get(pool);
    const neighbors = [...mounts].filter(([, mount]) => own && mount && spaceOf(mount) === spaceOf(own))
      .map(([at]) => at).sort();
    if (neighbors.length < 2) return [pool];
    const measure = (at: string): Promise<FileSystemFacts | undefined> =>
      tree.files.fileSystem(tree.at(at.slice(SHARED_ROOT.length + 1)));
    const sizes = await onStorage(`Cannot measure pool ${pool}`, () => Promise.all(neighbors.map(measure)));
    const ownSize = sizes[neighbors.indexOf(pool)];
    return neighbors.filter((_, index) =>
      own?.type === "zfs"
        ? isEquallyFree(sizes[index], ownSize)
        : sizes[index]?.capacity === ownSize?.capacity
    );
  }

  /**
   * Whether two files are on one file system that copies data without this host: on its server, or by
   * sharing blocks.
   * @param from a real path, as `to` is
   */
  copiesItself(from: string, to: string): boolean {
    const mounts = this.#mountsIn(this.#o.libc.readKernelFile(MOUNTS_FILE));
    const [source, target] = [mountOf(from, mounts), mountOf(to, mounts)];
    if (source === undefined || source.device !== target?.device) return false;
    return /^(xfs|btrfs|zfs|ocfs2|ceph|cifs|smb3)$/.test(source.type) || source.options.includes("vers=4.2");
  }

  /** The type of the file system of an absolute path. */
  typeOf(path: string): string | undefined {
    return mountOf(path, this.#mountsIn(this.#o.libc.readKernelFile(MOUNTS_FILE)))?.type;
  }

  /** Records what this host has mounted below /vms/ds. */
  async remember(): Promise<void> {
    const mounted = this.mounted();
    for (const path of mounted.keys()) if (!this.#mounted.has(path)) await this.#record(path);
    this.#mounted = mounted;
  }

  /**
   * Does the same, and records in each file system for several hosts where it is mounted. So this is known
   * before another host gives away its files by another path.
   */
  async announce(): Promise<void> {
    await this.remember();
    for (const [at, mount] of this.#mounted) if (isForSeveralHosts(mount)) await this.#idAt(at);
  }

  /**
   * Gives the file system at a mount point its id, and records both. Several hosts may do that at the same
   * time.
   * @throws VirtxError storage if it belongs elsewhere, if another one is recorded, or if it takes no id
   */
  async add(path: string): Promise<void> {
    await this.requireOnePlace(`${path}/.`);
    await this.#record(path); // it may have been forgotten since this host has recorded it
    await this.#o.fault?.("pool.recorded");
    if (await this.#idAt(path) === undefined) {
      throw new VirtxError(
        "storage",
        msg`${mention.path(path)}/${safe(ID_FILE)} cannot be written, or is damaged`,
      );
    }
    await this.#o.fault?.("pool.identified");
    await this.#requireRecorded(path);
    await this.#o.fault?.("pool.added");
  }

  /** Makes a pool refuse disks, or take them again. */
  async setBackupsOnly(path: string, isBackupsOnly: boolean): Promise<void> {
    const { tree } = this.#o;
    if (isBackupsOnly) return await this.#createRecord(backupsRecordOf(path));
    await tree.files.unlink(tree.at(backupsRecordOf(path)));
    await tree.files.syncDirectoryIfAny(tree.at(RECORDS));
  }

  async isBackupsOnly(pool: string): Promise<boolean> {
    const { tree } = this.#o;
    if (pool === SHARED_ROOT) return false;
    // A listing, since NFS caches that a name was missing.
    return (await tree.missing(RECORDS)).length === 0 &&
      (await tree.files.names(tree.at(RECORDS))).includes(basename(backupsRecordOf(pool)));
  }

  /** The pools that take only backups and that this host has or should have, sorted. */
  async forBackups(): Promise<readonly string[]> {
    const { tree } = this.#o;
    return await onStorage(msg`Cannot read the records of pools`, async () => {
      if ((await tree.missing(RECORDS)).length > 0) return [];
      const names = await tree.files.names(tree.at(RECORDS));
      const known = new Set([...this.mounted().keys(), ...await this.recorded()]);
      return [...known].filter((pool) => names.includes(basename(backupsRecordOf(pool)))).sort();
    });
  }

  /** Makes a pool that of a single host, which the others do not miss. Undefined gives it to all. */
  async assignHost(path: string, host: string | undefined): Promise<void> {
    const { tree } = this.#o;
    const former = await this.assignedHost(path);
    if (former === host) return;
    if (former !== undefined) await tree.files.unlink(tree.at(hostRecordOf(path, former)));
    if (host !== undefined) await this.#createRecord(hostRecordOf(path, host));
    else await tree.files.syncDirectory(tree.at(RECORDS));
  }

  async assignedHost(pool: string): Promise<string | undefined> {
    const { tree } = this.#o;
    if (pool === SHARED_ROOT || (await tree.missing(RECORDS)).length > 0) return undefined;
    return hostAmong(await tree.files.names(tree.at(RECORDS)), pool);
  }

  /** Removes the records of a mount point, which is an ordinary directory from then on. */
  async forget(path: string): Promise<void> {
    const { tree } = this.#o;
    await this.remember();
    await tree.files.unlink(tree.at(recordOf(path)));
    await tree.files.unlink(tree.at(backupsRecordOf(path)));
    await this.assignHost(path, undefined);
    await this.#o.fault?.("pool.unrecorded");
    // This one is last because it keeps the pool in the lists, so that the request can be repeated.
    await tree.files.unlink(tree.at(idRecordOf(path)));
    await tree.files.syncDirectoryIfAny(tree.at(RECORDS));
    await this.#o.fault?.("pool.forgotten");
  }

  /**
   * The mount points that are recorded with an id, except those that are assigned to another host. Earlier
   * versions did not record the path.
   */
  async recorded(): Promise<readonly string[]> {
    const { tree } = this.#o;
    if ((await tree.missing(RECORDS)).length > 0) return [];
    const paths: string[] = [];
    const names = await tree.files.names(tree.at(RECORDS));
    for (const name of names.filter((name) => name.endsWith(".json"))) {
      const { path = "" } = await this.#idIn(`${RECORDS}/${name}`) ?? {};
      if (!isPoolPath(path) || idRecordOf(path) !== `${RECORDS}/${name}`) continue;
      if ([undefined, this.#o.hostUuid].includes(hostAmong(names, path))) paths.push(path);
    }
    return paths;
  }

  /** Those of them at which this host has nothing mounted. */
  async unmounted(): Promise<readonly string[]> {
    const mounted = this.mounted();
    return (await this.recorded()).filter((path) => !mounted.has(path));
  }

  /**
   * Makes sure that the file system at a path is the recorded one, not another one in its place.
   * @throws VirtxError storage, which names the mount point
   */
  async requireRight(path: string): Promise<void> {
    await this.remember();
    for (const [at, mount] of this.#mounted) {
      if (isBelow(path, at) && isForSeveralHosts(mount)) await this.#requireRecorded(at);
    }
  }

  /**
   * Makes sure that all hosts reach the files of this file system by the same paths. It must not be mounted
   * inside another one below /vms/ds: a host with only one of them would find other files there. And other
   * hosts must not have it at another place.
   * @throws VirtxError storage
   */
  async requireOnePlace(path: string): Promise<void> {
    await this.remember();
    const [at, inner] = [...this.#mounted.keys()].filter((at) => isBelow(path, at)).sort();
    const mount = at && this.#mounted.get(at);
    if (!mount) return;
    if (inner !== undefined) {
      throw new VirtxError(
        "storage",
        msg`its file system is mounted inside another one, "${at}"; mount it elsewhere below ${
          safe(IMAGES_ROOT)
        }`,
      );
    }
    const place = isForSeveralHosts(mount) ? (await this.#idAt(at))?.path ?? at : at;
    if (place === at) return;
    throw new VirtxError(
      "storage",
      msg`its file system belongs at "${place}", and is mounted at "${at}" on this host: its files would have
        two paths, and two VMs could get one; mount it at "${place}", or if it is a copy, or has moved on all
        hosts, remove ${at}/${safe(ID_FILE)}`,
    );
  }

  /**
   * Makes sure that the file system of a path is mounted, and no other one in its place.
   * @param path of a file below /vms/ds, which need not exist
   * @throws VirtxError storage, which names the mount point
   */
  async requireMounted(path: string): Promise<void> {
    await this.requireRight(path);
    const { tree } = this.#o;
    for (let at = dirname(path); isBelow(at, IMAGES_ROOT); at = dirname(at)) {
      const record = recordOf(at);
      if (await tree.files.lstat(tree.at(record)) === undefined) continue;
      const found = await tree.files.mountedFile(tree.at(at.slice(SHARED_ROOT.length + 1)));
      if (found?.isMountRoot || found?.mountId === 0n) continue; // before Linux 5.8 nothing tells
      throw new VirtxError(
        "storage",
        msg`no file system is mounted at "${at}" on this host, but one was before: mount it, or if it is
          gone for good, remove ${safe(SHARED_ROOT)}/${record}`,
      );
    }
  }

  /**
   * Describes the fault if this host has mounted a different file system there than the cluster has recorded.
   * Undefined if it is the same, or if that is not known. Writes nothing.
   */
  async intruderAt(path: string): Promise<string | undefined> {
    const own = await this.#idIn(idFileAt(path));
    return own && intruderText(path, own, await this.#idIn(idRecordOf(path)))?.toString();
  }

  /** Identifies what this host has mounted as a pool beside /vms. Undefined if nothing is. */
  async identity(path: string, { assignsId = false } = {}): Promise<FileSystemIdentity | undefined> {
    const mount = this.mounted().get(path);
    if (mount === undefined) return undefined;
    const stored = assignsId ? await this.#idAt(path) : await this.#idIn(idFileAt(path));
    return { id: stored?.id, source: `${mount.type} ${mount.source}${mount.root}` };
  }

  /** What checks have proved against the file system that this host has mounted as a pool. Reads afresh. */
  async failures(pool: string): Promise<readonly HostFailure[]> {
    let records = await this.failedChecks.read(pool);
    // The records of /vms are on that file system itself.
    if (records.length > 0 && pool !== SHARED_ROOT) {
      const mounted = await this.identity(pool);
      records = records.filter((record) => mounted !== undefined && isAbout(record, mounted));
    }
    return worstPerHost(records.flatMap(({ failures }) => failures));
  }

  /** Why QEMU's lock on a file below /vms/ds misses other hosts. Undefined if no check has proved it. */
  async missedLocks(path: string): Promise<string | undefined> {
    const pool = this.#poolOf(path);
    if (await this.isBackupsOnly(pool)) {
      return `pool ${pool} is only for backups, and its locks are not checked`;
    }
    return missedLocksText(pool, await this.failures(pool))?.toString();
  }

  /**
   * Makes sure that the pool of a path takes new disks.
   * @throws VirtxError pool_backups_only, pool_locks_failed
   */
  async requireSharedLocks(path: string): Promise<void> {
    const pool = this.#poolOf(path);
    if (await this.isBackupsOnly(pool)) {
      throw new VirtxError("pool_backups_only", msg`pool ${pool} is only for backups; use another pool`);
    }
    const reason = missedLocksText(pool, await this.failures(pool))?.toString();
    if (reason === undefined) return;
    const remedy = missedLocksRemedy(pool);
    throw new VirtxError("pool_locks_failed", msg`${reason}, so it takes no new disks; ${remedy}`);
  }

  #poolOf(path: string): string {
    return [...this.mounted().keys()].sort().findLast((at) => isBelow(path, at)) ?? SHARED_ROOT;
  }

  /** @throws VirtxError storage: the file system at a mount point is not the recorded one */
  async #requireRecorded(path: string): Promise<void> {
    const own = await this.#idAt(path);
    if (own === undefined) return;
    // A file system that belongs at another mount point is not recorded for this one. But it is still
    // compared with the record.
    const isAtHome = own.path === undefined || own.path === path;
    const recorded = await this.#idIn(idRecordOf(path), isAtHome ? { id: own.id, path } : undefined);
    const intruder = intruderText(path, own, recorded);
    if (intruder !== undefined) throw new VirtxError("storage", intruder);
  }

  /** The id of the file system at a mount point, which gets one if it has none. See {@link #idIn}. */
  async #idAt(path: string): Promise<StorageId | undefined> {
    return await this.#idIn(idFileAt(path), { id: crypto.randomUUID(), path });
  }

  /**
   * The id in a file.
   * @param name below /vms
   * @param missing what to write if there is no such file
   * @returns undefined if it has none and can get none, as on a file system that is mounted read-only
   */
  async #idIn(name: string, missing?: StorageId): Promise<StorageId | undefined> {
    const { files } = this.#o.tree;
    const file = this.#o.tree.at(name);
    try {
      if (missing !== undefined && await files.lstat(file) === undefined) {
        await files.writeOnce(file, encodeStorageId(missing, Date.now()), 0o640);
      }
      const decoded = decodeStorageId(await files.read(file, ID_LIMIT_BYTES) ?? new Uint8Array());
      return "id" in decoded ? decoded : undefined;
    } catch (error) {
      if (errnoCode(error) === undefined) throw error;
      return undefined;
    }
  }

  #record(path: string): Promise<void> {
    return this.#createRecord(recordOf(path));
  }

  /** Several hosts may do that at the same time. */
  async #createRecord(name: string): Promise<void> {
    const { tree } = this.#o;
    await tree.make(RECORDS, 0o750);
    try {
      await tree.files.create(tree.at(name), 0o640);
    } catch (error) {
      if (errnoCode(error) !== "EEXIST") throw error;
    }
    await tree.files.syncDirectory(tree.at(RECORDS));
  }
}

/** Names what a file system takes its space from. The datasets of a ZFS pool have a device each. */
function spaceOf({ type, source, device }: Mount): string {
  return type === "zfs" ? `zfs ${source.split("/")[0]}` : device;
}

/** The size of a dataset says nothing, since it is the sum of the dataset's own data and the free space. */
function isEquallyFree(a: FileSystemFacts | undefined, b: FileSystemFacts | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return Math.abs(a.available - b.available) <= FREE_TOLERANCE * Math.max(a.available, b.available);
}

/** The record of a mount point, an empty file on the shared storage. */
function recordOf(path: string): string {
  return `${RECORDS}/${imageKey(path)}`;
}

/** The record that a pool is only for backups, another empty file. */
function backupsRecordOf(path: string): string {
  return `${recordOf(path)}.backups`;
}

/** The record that only one host mounts a pool, another empty file. */
function hostRecordOf(path: string, host: string): string {
  return `${recordOf(path)}.host-${host}`;
}

/** The host that a pool is assigned to, by the names of all records. */
function hostAmong(names: readonly string[], path: string): string | undefined {
  const prefix = basename(hostRecordOf(path, ""));
  return names.find((name) => name.startsWith(prefix))?.slice(prefix.length);
}

/** The record of the id that the file system at a mount point has to have. */
function idRecordOf(path: string): string {
  return `${recordOf(path)}.json`;
}

/** The file with the id of the file system that is mounted at a mount point. */
function idFileAt(path: string): string {
  return `${path.slice(SHARED_ROOT.length + 1)}/${ID_FILE}`;
}

/** Undefined if the file system at a mount point is the recorded one, or if none is recorded. */
function intruderText(
  path: string,
  own: StorageId,
  recorded: StorageId | undefined,
): MessageLike | undefined {
  if (recorded === undefined || recorded.id === own.id) return undefined;
  return msg`another file system is mounted at "${
    mention.path(path)
  }" on this host than the cluster has there (${own.id}, not
    ${recorded.id}): mount that one, or if it was replaced, remove ${safe(SHARED_ROOT)}/${idRecordOf(path)}`;
}
