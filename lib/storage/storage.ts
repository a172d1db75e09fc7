// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname, resolve } from "node:path/posix";
import { VirtxError } from "../model/error.ts";
import { isIscsi } from "../model/iscsi.ts";
import { errnoCode } from "../posix/errno.ts";
import { type Clock, systemClock } from "../std/clock.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { type FaultHook, noFault } from "../std/fault.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Leases } from "../lease/leases.ts";
import { DEVICES_ROOT, IMAGES_ROOT, isBelow } from "../model/paths.ts";
import { once } from "../std/once.ts";
import { isValidVolume, isVolume } from "../model/volume.ts";
import type { Files } from "../posix/files.ts";
import type { Libc } from "../posix/libc.ts";
import {
  isForSeveralHosts,
  isNfs,
  MOUNT_STATS_FILE,
  mountOf,
  MOUNTS_FILE,
  mountsIn,
  nfsLeaseSeconds,
} from "../posix/mounts.ts";
import { onStorage } from "../posix/storage_error.ts";
import { Tree } from "../posix/tree.ts";
import { Appliances } from "./appliances.ts";
import { ArrivingDisks } from "./arriving_disks.ts";
import { DiskContents } from "./disk_contents.ts";
import { Disks } from "./disks.ts";
import { BlockDevices } from "./drivers/lun/block_devices.ts";
import { nameWithin } from "./common_path.ts";
import type { BackupStore } from "./backup_store.ts";
import { FileDriver } from "./file_driver.ts";
import { Layers } from "./layers.ts";
import type { CheckDepth, DiskIdentity } from "./drivers/driver.ts";
import { FirmwareVariables } from "./firmware_variables.ts";
import { ImageCatalogue } from "./image_catalogue.ts";
import { ImageFiles } from "./image_files.ts";
import { ImageReach } from "./image_reach.ts";
import { IscsiDisks, type IscsiDisksOptions } from "./drivers/iscsi/iscsi_disks.ts";
import { ALWAYS_MOUNTED, type Mounted } from "./mount.ts";
import { backingName, hasRawBase, QCOW2_START_BYTES } from "./qcow2.ts";
import { QemuImg } from "./qemu_img.ts";
import { listLuns, lunAt, type LunView } from "./drivers/lun/luns.ts";
import { PoolRoom } from "./pool_room.ts";
import { Pools } from "./pools.ts";
import { Seeds } from "./seeds.ts";
import { Trash } from "./trash.ts";
import { NO_VOLUME_POOLS, type VolumePoolRecords } from "./drivers/lvm/volume_pool_records.ts";
import type { Volumes } from "./drivers/lvm/volumes.ts";
import { Workshop } from "./workshop.ts";

/** How many files are looked at at a time. */
const LOOKS = 8;

export interface StorageOptions {
  readonly libc: Libc;
  /** The shared storage, which contains the paths that begin with /vms. */
  readonly tree: Tree;
  /** This host's UUID. */
  readonly hostUuid: string;
  /** Tells whether the storage is there. By default it always is. */
  readonly mount?: Mounted | undefined;
  /** The block devices that VMs may use here, beside those of the cluster's list: see AllowedDevices. */
  readonly blockDevices: readonly string[];
  /** By default this host takes no leases, and only respects those of others. */
  readonly leases?: Leases | undefined;
  /** By default there are no pools of volumes. */
  readonly volumePools?: VolumePoolRecords | undefined;
  /** Starts a Worker that runs serveDevice. Without it, no LUN can be wiped. */
  readonly deviceWorker?: (() => Worker) | undefined;
  /** The qemu-img program. Default: "qemu-img". */
  readonly qemuImg?: string | undefined;
  /** Asks iSCSI targets. See {@link IscsiDisksOptions}. */
  readonly initiator?: IscsiDisksOptions["initiator"];
  /** How many disks are created at the same time. Default: 2. */
  readonly concurrency?: number | undefined;
  /** See QemuImgOptions. */
  readonly subclusters?: boolean | undefined;
  /** How long work on a disk may make no progress. Default: half an hour. */
  readonly timeoutMs?: number | undefined;
  /** How long deleted disks can be restored. With 0 they are deleted at once. Default: one day. */
  readonly trashMs?: number | undefined;
  /** This host's clock. Default: that of the system. */
  readonly clock?: Clock | undefined;
  readonly log: Logger;
  readonly health?: Health | undefined;
  /**
   * Fault points: `storage.` or `arriving.` and those of {@link Creation}, `trash.` and those of {@link
   * Trash}, `seed.` and those of a seed, `image.` and those of {@link ImageCatalogue}, `variables.` and those
   * of {@link FirmwareVariables}.
   */
  readonly fault?: FaultHook | undefined;
}

/** The backing file of an image. */
export interface BackingFile {
  readonly path: string;
  /** Whether it is read as raw, and so has no backing file itself. */
  readonly isRaw: boolean;
}

/** Builds the parts of this host's storage. Other code names the parts that it needs. */
export class Storage {
  readonly disks: Disks;
  readonly files: FileDriver;
  readonly devices: BlockDevices;
  readonly seeds: Seeds;
  readonly contents: DiskContents = new DiskContents(this);
  readonly variables: FirmwareVariables;
  readonly leases: Leases;
  /** The file systems that are mounted below /vms/ds. */
  readonly pools: Pools;
  /** Checks whether the files of a guest lead to other files of this host. */
  readonly reach: ImageReach;
  /** The free space of the pools. */
  readonly room: PoolRoom;
  /** The LUNs that QEMU reaches by its own initiator. */
  readonly iscsi: IscsiDisks;
  readonly volumePools: VolumePoolRecords;
  /** The volumes of those pools. Their code is loaded by the first call. */
  readonly volumes: () => Promise<Volumes>;
  /** The images from which VMs are made. */
  readonly images: ImageCatalogue;
  readonly appliances: Appliances;
  readonly layers: Layers;
  /** The local disks of guests that migrate to this host. */
  readonly arriving: ArrivingDisks;
  /** Their code is loaded by the first call. */
  readonly backups: () => Promise<BackupStore>;
  readonly workshop: Workshop;
  readonly #libc: Libc;
  readonly #tree: Tree;
  readonly #mount: Mounted;
  /** The deleted files. */
  readonly trash: Trash;

  constructor(options: StorageOptions) {
    const { tree, concurrency = 2, timeoutMs = 1_800_000, fault = noFault } = options;
    this.#libc = options.libc;
    this.#mount = options.mount ?? ALWAYS_MOUNTED;
    this.leases = options.leases ?? new Leases(options);
    this.pools = new Pools(options);
    this.#tree = new Tree(`${tree.root}/ds`, tree.files);
    this.devices = new BlockDevices(options.libc, options.blockDevices, options.deviceWorker);
    this.iscsi = new IscsiDisks({ ...options, allowed: this.devices.allowed });
    const images = new ImageFiles(this.#tree);
    this.reach = new ImageReach(this.#tree, (path) => this.devices.allows(path));
    this.variables = new FirmwareVariables(this.#tree, (point) => fault(`variables.${point}`));
    this.trash = new Trash({
      tree: this.#tree,
      pools: this.pools,
      hostUuid: options.hostUuid,
      graceMs: options.trashMs ?? 86_400_000,
      clock: options.clock ?? systemClock,
      log: options.log,
      health: options.health,
      fault: (point) => fault(`trash.${point}`),
    });
    this.room = new PoolRoom({ images, trash: this.trash });
    const qemuImg = new QemuImg({
      program: options.qemuImg ?? "qemu-img",
      concurrency,
      subclusters: options.subclusters,
      timeoutMs,
      files: tree.files,
      log: options.log,
    });
    this.workshop = new Workshop(this.#tree, options.hostUuid);
    const tools = { tree: this.#tree, room: this.room, qemuImg, workshop: this.workshop };
    this.images = new ImageCatalogue({
      ...tools,
      trash: this.trash,
      fault: (point) => fault(`image.${point}`),
    });
    this.appliances = new Appliances(tools);
    const { pools } = this;
    this.layers = new Layers({ ...tools, pools });
    this.arriving = new ArrivingDisks({ ...tools, pools, fault: (point) => fault(`arriving.${point}`) });
    this.backups = once(async () => new (await import("./backup_store.ts")).BackupStore({ ...tools, pools }));
    this.files = new FileDriver({
      ...tools,
      pools,
      images,
      trash: this.trash,
      layers: this.layers,
      arriving: this.arriving,
      log: options.log,
      contentFor: (disk) => this.contents.contentFor(disk),
      fault: (point) => fault(`storage.${point}`),
    });
    this.volumePools = options.volumePools ?? NO_VOLUME_POOLS;
    const { volumePools: records, leases } = this;
    const ofVolumes = { ...options, records, leases, devices: this.devices, luns: () => this.luns(), fault };
    this.volumes = once(() =>
      import("./drivers/lvm/volumes.ts").then(({ Volumes }) => new Volumes(ofVolumes))
    );
    const drivers = {
      file: () => this.files,
      lun: () => this.devices,
      iscsi: () => this.iscsi,
      lvm: this.volumes,
    };
    this.disks = new Disks({ drivers, room: this.room, log: options.log });
    this.seeds = new Seeds(this.#tree, (point) => fault(`seed.${point}`));
  }

  /** The id of the storage, or undefined if it is not known. */
  get id(): string | undefined {
    return this.#mount.id;
  }

  /**
   * Why nothing can be changed on it now: it hangs, is missing, or is a different one. Undefined if it can.
   */
  async refusal(depth?: CheckDepth): Promise<VirtxError | undefined> {
    return this.#files.refusal() ?? await this.#mount.check(depth);
  }

  /** Whether VMs may use this block device. */
  allowsDevice(path: string): boolean {
    return isValidVolume(path) || this.devices.allows(path);
  }

  /**
   * Whether a file is on a file system that several hosts can use at a time, wherever it is mounted. It does
   * not follow links, and does not wait for the file system.
   */
  isOnSharedMount(path: string): boolean {
    const mount = mountOf(path, this.#libc.readKernelFile(MOUNTS_FILE));
    return mount !== undefined && isForSeveralHosts(mount);
  }

  /** Does the same for NFS alone. */
  isOnNfs(path: string): boolean {
    const mount = mountOf(path, this.#libc.readKernelFile(MOUNTS_FILE));
    return mount !== undefined && isNfs(mount);
  }

  /** Like {@link isOnSharedMount}, for the file to which symbolic links lead from a path, if there is one. */
  async leadsToSharedMount(path: string): Promise<boolean> {
    return this.isOnSharedMount(path) ||
      await onStorage(`Cannot determine where "${path}" leads`, async () => {
        const place = await this.#files.realPath(this.#at(path));
        return place !== undefined && this.isOnSharedMount(place);
      });
  }

  /**
   * After how many seconds the server of a file frees the locks of a host that is lost. Undefined if that is
   * not known. It does not wait for the file system.
   */
  lockLease(path: string): number | undefined {
    const mount = mountOf(path, this.#libc.readKernelFile(MOUNTS_FILE));
    return mount && nfsLeaseSeconds(mount.path, this.#libc.findKernelFile(MOUNT_STATS_FILE) ?? "");
  }

  /**
   * The name of a block device that all hosts know it by, whatever its path is there. Undefined if the path
   * leads to none, or if it has no such name. For an iSCSI disk, see {@link IscsiDisks.lastSeen}.
   * A volume has its path as its name, also where it is not active.
   */
  worldWideName(path: string): string | undefined {
    if (isVolume(path)) return path;
    return this.iscsi.lastSeen(path)?.name ?? this.devices.worldWideName(path);
  }

  /**
   * Identifies any block device, whether VMs may use it or not. Undefined if there is none at the path, and
   * for a volume: like a file, that is what its path says.
   */
  identifyDevice(path: string): DiskIdentity | undefined {
    if (isVolume(path)) return undefined;
    return this.iscsi.lastSeen(path) ?? this.devices.find(path);
  }

  /**
   * Makes sure that this host itself does not use a block device.
   * @throws VirtxError conflict, which names the device and says for what
   */
  async requireFreeDevice(path: string): Promise<void> {
    const device = await this.#deviceAt(path);
    if (device === undefined) return;
    await onStorage(`Cannot use disk "${path}"`, () => Promise.resolve(this.devices.requireFree(device)));
  }

  /**
   * Makes sure that a block device may be given to a VM that does not have it yet.
   * @throws VirtxError conflict, see {@link BlockDevices.requireUnused}
   */
  async requireUnusedDevice(path: string): Promise<void> {
    const device = await this.#deviceAt(path);
    if (device === undefined) return;
    await onStorage(`Cannot use disk "${path}"`, () => Promise.resolve(this.devices.requireUnused(device)));
  }

  /** The LUNs of this host, allowed to VMs or not. */
  async luns(): Promise<readonly LunView[]> {
    return await listLuns(this.#libc, this.devices);
  }

  /** The LUN or other common device at a path. Undefined if there is none. */
  lunAt(path: string): LunView | undefined {
    return isVolume(path) ? undefined : lunAt(this.devices, path);
  }

  /**
   * The other devices of this host that have blocks in common with one: its disk, its partitions, or volumes
   * on it.
   */
  overlappingDevices(path: string): readonly string[] {
    return isVolume(path) ? [] : this.devices.overlapping(path); // its LUN belongs to its pool
  }

  /**
   * Finds the other paths that lead to the same file as one of `paths`, or to the same LUN or a part of it.
   * It follows links, mounts and loop devices, even those that only this host has. Paths that lead nowhere
   * are left out.
   *
   * Shared file systems that have none of the paths are not asked: they cannot have the file either, and if
   * one of them hangs, VMs on other file systems must still be changeable.
   */
  async sameFiles(
    paths: readonly string[],
    others: Iterable<string>,
  ): Promise<readonly { readonly path: string; readonly other: string }[]> {
    return await onStorage("Cannot compare the files of disks", async () => {
      const files = new Map<string, Set<string>>();
      for (const path of paths) {
        for (const same of [path, ...this.devices.overlapping(path)].flatMap((at) => this.#waysOf(at))) {
          const file = await this.#fileAt(same);
          if (file !== undefined) files.set(file, (files.get(file) ?? new Set()).add(path));
        }
      }
      const same: { path: string; other: string }[] = [];
      if (files.size === 0) return same;
      const mounts = mountsIn(this.#libc.readKernelFile(MOUNTS_FILE));
      const systems = new Set(
        [this.#tree.root, ...paths.map((path) => this.#at(path))].map((path) =>
          mountOf(path, mounts)?.device
        ),
      );
      await forEachConcurrently(LOOKS, others, async (other) => {
        const found = new Set<string>();
        for (const way of this.#waysOf(other)) {
          const mount = mountOf(this.#at(way), mounts);
          if (mount && isForSeveralHosts(mount) && !systems.has(mount.device)) continue;
          for (const path of files.get(await this.#fileAt(way) ?? "") ?? []) found.add(path);
        }
        for (const path of found) same.push({ path, other });
      });
      return same;
    });
  }

  /**
   * The path below /vms/ds by which other hosts know a file that has another path on this host, by links,
   * mounts or a loop device. Undefined if it is not there. Other shared file systems are not asked, since
   * they may hang.
   */
  async commonPath(name: string): Promise<string | undefined> {
    const path = this.devices.backingFile(name) ?? name;
    if (path.includes("\0") || isBelow(path, DEVICES_ROOT)) return undefined;
    const mounts = mountsIn(this.#libc.readKernelFile(MOUNTS_FILE));
    const [mount, storage] = [path, this.#tree.root].map((file) => mountOf(file, mounts));
    if (mount && isForSeveralHosts(mount) && mount.device !== storage?.device) return undefined;
    return await onStorage(`Cannot find out where "${path}" is`, async () => {
      const name = await nameWithin(this.#tree.root, path, { files: this.#files, mounts });
      return name && `${IMAGES_ROOT}/${name}`;
    });
  }

  /**
   * When a file was last written to, in UTC milliseconds on the clock of the storage. Undefined if it is
   * gone.
   */
  async modifiedAt(path: string): Promise<number | undefined> {
    const what = `Cannot determine when "${path}" was written to`;
    return (await onStorage(what, () => this.#files.lstat(this.#at(path))))?.modifiedAt;
  }

  /** An image's backing file, as its header has it. Undefined if the image has none, or does not exist. */
  async backingFile(path: string): Promise<BackingFile | undefined> {
    return await onStorage(`Cannot read the header of "${path}"`, async () => {
      const file = await this.#files.realPath(this.#at(path)); // other tools may name a symbolic link
      if (file === undefined || !(await this.#files.lstat(file))?.isFile) return undefined;
      const start = await this.#files.readStart(file, QCOW2_START_BYTES).catch((error) => {
        if (errnoCode(error) !== "ENOENT") throw error; // its VM may just have been deleted
      });
      if (start === undefined) return undefined;
      const name = backingName(start);
      return name === undefined
        ? undefined
        : { path: resolve(dirname(path), name), isRaw: hasRawBase(start) };
    });
  }

  /** The path of a block device. An iSCSI disk has one if the kernel of this host is logged in to it, too. */
  async #deviceAt(path: string): Promise<string | undefined> {
    if (!isIscsi(path)) return path;
    const name = this.worldWideName(path);
    return (await this.luns()).find((lun) => lun.name === name)?.path;
  }

  /** The path of a disk, and that of the file behind it if it is a loop device. */
  #waysOf(path: string): readonly string[] {
    const file = this.devices.backingFile(path);
    return file === undefined ? [path] : [path, file];
  }

  get #files(): Files {
    return this.#tree.files;
  }

  /**
   * The real location of a path from a definition or an image, below /vms/ds or elsewhere. The path is not
   * validated.
   */
  #at(path: string): string {
    return isBelow(path, IMAGES_ROOT) ? `${this.#tree.root}${path.slice(IMAGES_ROOT.length)}` : path;
  }

  /** What identifies on this host the file or LUN to which a path leads, or undefined if it leads nowhere. */
  async #fileAt(path: string): Promise<string | undefined> {
    if (path.includes("\0")) return undefined;
    if (isIscsi(path) || isVolume(path)) return this.worldWideName(path);
    const found = this.devices.identity(path) ??
      await this.#files.identity(this.#at(path), { follow: true });
    return typeof found === "object" ? `${found.device} ${found.inode}` : found;
  }
}
