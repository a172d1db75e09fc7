// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { DISK_MAX_MIB } from "../model/limits.ts";
import { UNTIL_EMPTIED } from "../model/storage/trash.ts";
import { onStorage } from "../posix/storage_error.ts";
import { notify } from "../std/notices.ts";
import { diskFull, isDiskFull } from "./disk_full.ts";
import type { ImageFiles } from "./image_files.ts";
import { nameBelowRoot, splitName } from "./location.ts";
import type { NewImage } from "./qemu_img.ts";
import type { Trash } from "./trash.ts";
import { takesRoomIn } from "./trash_entries.ts";

/** Of the free space. */
const SPARE_SHARE = 0.8;

/** Dependencies of {@link PoolRoom}. */
export interface PoolRoomOptions {
  readonly images: ImageFiles;
  readonly trash: Trash;
}

/**
 * Measures the free space of pools, and makes room if a new image does not fit. A pool is named by the mount
 * point of its file system below /vms/ds, or by an empty text for the file system of /vms/ds itself.
 */
export class PoolRoom {
  readonly #o: PoolRoomOptions;

  constructor(options: PoolRoomOptions) {
    this.#o = options;
  }

  /** The pool of an image, which need not exist yet. */
  async poolOf(path: string): Promise<string> {
    return await onStorage(
      `Cannot determine on which file system "${path}" is`,
      () => this.#o.images.poolOf(splitName(nameBelowRoot(path)).directory),
    );
  }

  /** The free space of a pool in MiB, or undefined if it is unknown. */
  async freeMiB(pool = ""): Promise<number | undefined> {
    const bytes = await this.#o.images.availableBytes(pool);
    return bytes === undefined ? undefined : Math.floor(bytes / (1 << 20));
  }

  /** How much one file of unknown size may take, in MiB. Guests are paused if their pool runs full. */
  async spareMiB(pool = ""): Promise<number> {
    return Math.floor(SPARE_SHARE * (await this.freeMiB(pool) ?? DISK_MAX_MIB));
  }

  /**
   * How much space would become free if the trash of the pool was emptied, in MiB.
   */
  async reclaimableMiB(pool = ""): Promise<number> {
    const entries = await onStorage("Cannot inspect the trash", () => this.#o.trash.list());
    const inPool = entries.filter(({ info }) =>
      info?.until !== UNTIL_EMPTIED && info?.files.some((file) => takesRoomIn(pool, file))
    );
    return Math.floor(inPool.reduce((sum, { bytes }) => sum + bytes, 0) / (1 << 20));
  }

  /**
   * Creates an image. If its pool is full, purges entries from the pool's trash, and tries again. The
   * operation's warning or its error names them.
   */
  async making(
    { path, sizeMiB, thick }: NewImage,
    create: () => Promise<void>,
    signal?: AbortSignal,
  ): Promise<void> {
    const purged: string[] = [];
    const loss = () =>
      `the deleted disks of "${purged.join('", "')}" were purged from the trash to make room`;
    for (;;) {
      try {
        await create();
        if (purged.length > 0) notify(signal, { warning: loss() });
        return;
      } catch (error) {
        const failure = purged.length > 0 && error instanceof VirtxError
          ? VirtxError.wrap(error, `${loss()}, but that was not enough`)
          : error;
        if (!isDiskFull(error)) throw failure;
        const pool = await this.poolOf(path);
        const lacking = async () => thick ? sizeMiB - (await this.freeMiB(pool) ?? Infinity) : 0;
        if (await lacking() > await this.reclaimableMiB(pool)) throw failure;
        const names = await this.#o.trash.makeRoom(pool, async () => await lacking() <= 0);
        if (names.length === 0) throw failure;
        purged.push(...names);
      }
    }
  }

  /** Adds the free space to the message of an error that reports a lack of it. */
  async explained(error: unknown, path: string): Promise<unknown> {
    if (!(error instanceof VirtxError) || !isDiskFull(error)) return error;
    const free = await this.freeMiB(await this.poolOf(path));
    return free === undefined ? error : diskFull(error, free);
  }
}
