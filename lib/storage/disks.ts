// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { diskRef, type DriverKind } from "../model/storage/disk_ref.ts";
import { DiskProvisioning, enumName } from "../model/enums.ts";
import { errorDetail, ignoring, VirtxError } from "../model/error.ts";
import { isBelow, SEEDS_ROOT } from "../model/paths.ts";
import type { Disk } from "../model/vm.ts";
import { onStorage } from "../posix/storage_error.ts";
import {
  type CheckDepth,
  type CreatedDisk,
  type DiskCreator,
  type DiskFacts,
  type DiskIdentity,
  type DiskPool,
  type DiskSizes,
  type NewDisk,
  type ResizeMode,
  type StorageDriver,
  toMiB,
} from "./drivers/driver.ts";
import type { FileMark } from "./drivers/file_mark.ts";
import type { NativeDisks } from "./drivers/native.ts";
import { locateDisk } from "./location.ts";
import type { PoolRoom } from "./pool_room.ts";
import { isSnapshotFile } from "../model/storage/snapshot.ts";
import { formatSize } from "../model/sizes.ts";
import { msg, safe } from "../model/message.ts";

/** Dependencies of {@link Disks}. */
export interface DisksOptions {
  /** Most hosts need few drivers, so one may be loaded by its first use. */
  readonly drivers: Readonly<Record<DriverKind, () => StorageDriver | Promise<StorageDriver>>>;
  readonly room: Pick<PoolRoom, "explained">;
  readonly log: Logger;
}

/**
 * The life cycle of disks of all kinds: see {@link StorageDriver}. Errors name the disk. They are VirtxErrors
 * of the kinds invalid (the path or the image), denied (a device is not allowed), storage, timeout, and
 * cancelled.
 */
export class Disks {
  readonly #o: DisksOptions;

  constructor(options: DisksOptions) {
    this.#o = options;
  }

  /** @param layers those of snapshots over it. The top one, which comes first, has its present size */
  inspect({ path }: Disk, [top]: readonly string[] = []): Promise<DiskFacts> {
    return this.#on("use", path, async (driver) => {
      const facts = await driver.inspect(path);
      // A merge may just have removed that layer.
      const sizes = top === undefined ? undefined : await driver.measure(top).catch(ignoring("invalid"));
      return sizes ? { ...facts, bytes: sizes.capacity, sizeMiB: toMiB(sizes.capacity) } : facts;
    });
  }

  measure(path: string): Promise<DiskSizes> {
    return this.#on("measure", path, (driver) => driver.measure(path));
  }

  /** Also works for seeds. At a glance, a driver may use recent data, and soon gives up on hung storage. */
  identify(path: string, depth?: CheckDepth): Promise<DiskIdentity> {
    return this.#on("use", path, (driver) => driver.identify(path, depth), isBelow(path, SEEDS_ROOT));
  }

  poolOf(path: string): Promise<DiskPool> {
    return this.#on("create", path, (driver) => creatorOf(driver).poolOf(path));
  }

  /** Plan all disks of a change before provisioning the first one. */
  plan(disk: Disk, tag: string): Promise<CreatedDisk> {
    return this.#on("create", disk.path, (driver) => creatorOf(driver).plan(disk, tag));
  }

  /** See {@link DiskCreator.draft}. */
  draft(disk: NewDisk, signal?: AbortSignal): Promise<NewDisk["draft"]> {
    return this.#on("create", disk.path, async (driver) => await creatorOf(driver).draft?.(disk, signal));
  }

  /** Creates a disk as planned. If it throws, it has undone what it could; call {@link undo} to make sure. */
  async provision(created: CreatedDisk, disk: NewDisk, signal?: AbortSignal): Promise<void> {
    const { path, size, prov } = disk, began = performance.now();
    const what = msg`Cannot create disk "${path}" (${formatSize(size)}, ${
      safe(enumName(DiskProvisioning, prov))
    })`;
    try {
      await onStorage(what, async () => creatorOf(await this.driver(path)).create(created, disk, signal));
    } catch (error) {
      throw diskRef(path).inFilePool ? await this.#o.room.explained(error, path) : error;
    }
    this.#o.log.info("disk created", { path, mib: size, ms: Math.round(performance.now() - began) });
  }

  writtenMiB(created: CreatedDisk): Promise<number> {
    return this.#on("inspect", created.path, (driver) => creatorOf(driver).writtenMiB(created));
  }

  commit(created: CreatedDisk): Promise<void> {
    return this.#on("keep", created.path, (driver) => creatorOf(driver).commit(created));
  }

  undo(created: CreatedDisk): Promise<void> {
    return this.#on("undo the creation of", created.path, (driver) => creatorOf(driver).undo(created));
  }

  resize(disk: NewDisk, mode: ResizeMode = {}): Promise<void> {
    return this.#on("enlarge", disk.path, (driver) => driver.resize?.(disk, mode) ?? never("enlarged"));
  }

  activate(path: string): Promise<AsyncDisposable> {
    const what = msg`disk "${path}" cannot be activated`;
    return onStorage(what, async () => (await this.driver(path)).activate?.(path) ?? never("activated"));
  }

  /** Also works for UEFI variables and the files of snapshots. */
  mark(path: string): Promise<FileMark | undefined> {
    const { inFilePool } = diskRef(path);
    return this.#on("delete", path, ({ creator }) => creator?.mark(path) ?? never("deleted"), inFilePool);
  }

  /** @throws VirtxError storage_unavailable: its pool or a lease may be held for a moment, so try again */
  async destroy(path: string, mark: FileMark): Promise<void> {
    try {
      await ((await this.driver(path)).destroy?.(path, mark) ?? never("deleted"));
    } catch (error) {
      if (isDefect(error)) throw error;
      const message = msg`Cannot delete volume "${path}" yet: ${errorDetail(error)}`;
      throw new VirtxError("storage_unavailable", message, { cause: error });
    }
  }

  /** For a network pool or a volume in one. */
  async native(path: string): Promise<NativeDisks> {
    return (await this.driver(path)).native ?? never("in a network pool");
  }

  /** @param isFile whether the path may be a file that is no disk. The file driver then validates it */
  async driver(path: string, isFile = false): Promise<StorageDriver> {
    return await this.#o.drivers[isFile || isSnapshotFile(path) ? "file" : locateDisk(path).kind]();
  }

  #on<T>(
    verb: string,
    path: string,
    task: (driver: StorageDriver) => Promise<T>,
    isFile = false,
  ): Promise<T> {
    return onStorage(
      msg`Cannot ${safe(verb)} disk "${path}"`,
      async () => task(await this.driver(path, isFile)),
    );
  }
}

function creatorOf({ creator }: StorageDriver): DiskCreator {
  return creator ?? never("created");
}

function never(done: string): never {
  throw new VirtxError("invalid", msg`block devices are never ${safe(done)}`);
}
