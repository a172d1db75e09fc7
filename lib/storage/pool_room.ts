// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { mention, type MessageLike, msg, safe } from "../model/message.ts";
import { DISK_MAX_MIB } from "../model/limits.ts";
import { emptyingCommand } from "../model/storage/full_pool.ts";
import { onStorage } from "../posix/storage_error.ts";
import { diskFull, isDiskFull } from "./disk_full.ts";
import type { ImageFiles } from "./image_files.ts";
import { nameBelowRoot, splitName } from "./location.ts";
import type { Trash } from "./trash.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { ceilSize, floorSize } from "../model/sizes.ts";
import type { RoomPromises, RoomRequest } from "./room_promises.ts";

/** Of the free space. */
const SPARE_SHARE = 0.8;
/** What disk streams leave to running guests: this share of a pool's size, up to the maximum. */
const RESERVE_SHARE = 0.05;
const RESERVE_MAX_MIB = 2_048;
/** qcow2 takes 8 bytes of tables for each 64 KiB, which is 128 MiB for each TiB. */
const TABLES_SHARE = 1 / 8_192;

/** Dependencies of {@link PoolRoom}. */
export interface PoolRoomOptions {
  readonly images: ImageFiles;
  readonly trash: Trash;
  readonly promises: RoomPromises;
}

/**
 * Measures the free space of pools. A pool is named by the mount point of its file system below /vms/ds, or
 * by an empty text for the file system of /vms/ds itself.
 */
export class PoolRoom {
  readonly promises: RoomPromises;
  readonly #o: PoolRoomOptions;

  constructor(options: PoolRoomOptions) {
    this.promises = options.promises;
    this.#o = options;
  }

  /** The pool of an image, which need not exist yet. */
  async poolOf(path: string): Promise<string> {
    return await onStorage(
      msg`Cannot determine on which file system "${mention.path(path)}" is`,
      () => this.#o.images.poolOf(splitName(nameBelowRoot(path)).directory),
    );
  }

  /** The free space of a pool in MiB, with what is promised. Undefined if it is unknown. */
  async freeMiB(pool = ""): Promise<number | undefined> {
    const bytes = (await this.#o.images.fileSystem(pool))?.available;
    return bytes === undefined ? undefined : Math.floor(bytes / (1 << 20));
  }

  /**
   * How much one file of unknown size may take, in MiB. Guests are paused if their pool runs full.
   * @param except the key of the caller's own promise
   */
  async spareMiB(pool = "", except?: string): Promise<number> {
    const promisedMiB = await this.promises.promisedMiB(mountPointOf(pool), except);
    return spareOf(await this.freeMiB(pool) ?? DISK_MAX_MIB, promisedMiB);
  }

  /** Requires that much of {@link spareMiB}. @throws VirtxError no_space */
  async requireSpare(pool: string, neededMiB: number, except?: string): Promise<void> {
    if (neededMiB <= 0) return;
    await this.#requireSpare(pool, neededMiB, await this.promises.promisedMiB(mountPointOf(pool), except));
  }

  /** The same for a copy that is under way, which only has to stop before the pool is really full. */
  async requireLeft(pool: string, neededMiB: number): Promise<void> {
    await this.#requireSpare(pool, neededMiB, 0);
  }

  /** Like {@link requireSpare}, and all checks count the copy until the result is disposed. */
  promise(pool: string, request: RoomRequest): Promise<AsyncDisposable> {
    const check = (promisedMiB: number): Promise<number> =>
      this.#requireSpare(pool, request.mib, promisedMiB);
    return this.promises.make(mountPointOf(pool), request, check);
  }

  /** How much disk streams may write before they pause, in MiB. It is negative inside the reserve. */
  async aboveReserve(pool: string): Promise<{ readonly mib: number; readonly reserveMiB: number }> {
    const facts = await this.#o.images.fileSystem(pool);
    if (facts === undefined) return { mib: Infinity, reserveMiB: 0 };
    const reserveMiB = Math.min(RESERVE_MAX_MIB, Math.ceil(RESERVE_SHARE * facts.capacity / 2 ** 20));
    return { mib: facts.available / 2 ** 20 - reserveMiB, reserveMiB };
  }

  /** Whether the running copies would reach a pool's reserve. */
  async isOverbooked(pool: string): Promise<boolean> {
    return await this.promises.promisedMiB(mountPointOf(pool)) > (await this.aboveReserve(pool)).mib;
  }

  /** Returns the free space. */
  async #requireSpare(pool: string, neededMiB: number, promisedMiB: number): Promise<number> {
    const freeMiB = await this.freeMiB(pool) ?? DISK_MAX_MIB;
    const spareMiB = spareOf(freeMiB, promisedMiB);
    if (neededMiB <= spareMiB) return freeMiB;
    const reservedMiB = Math.max(0, freeMiB - promisedMiB) - spareMiB;
    const free = describeFree(freeMiB, promisedMiB);
    const why = msg`that needs up to ${ceilSize(neededMiB)}, and only ${safe(free)}`;
    if (reservedMiB === 0) throw new VirtxError("no_space", why);
    const reserved = msg`${safe(floorSize(reservedMiB))} are reserved for running guests`;
    throw new VirtxError(
      "no_space",
      msg`${why}${safe(promisedMiB > 0 ? ", and" : ", of which")} ${reserved}`,
    );
  }

  /** For a refusal: what emptying the trash would free. Only its users may give up a deleted disk early. */
  async trashHint(pool: string): Promise<MessageLike> {
    const path = pool === "" ? SHARED_ROOT : mountPointOf(pool);
    const trashedMiB = await onStorage(msg`Cannot inspect the trash`, () => this.#o.trash.mibIn(path));
    return trashedMiB < 1 ? "" : msg`; ${emptyingCommand({ path })} frees ${safe(floorSize(trashedMiB))}`;
  }

  /** Adds the free space to the message of an error that reports a lack of it. */
  async explained(error: unknown, path: string): Promise<unknown> {
    if (!(error instanceof VirtxError) || !isDiskFull(error)) return error;
    const pool = await this.poolOf(path);
    const free = await this.freeMiB(pool);
    return free === undefined ? error : diskFull(error, free, await this.trashHint(pool));
  }
}

/** The path by which users and {@link RoomPromises} know a pool. */
export function mountPointOf(pool: string): string {
  return pool === "" ? IMAGES_ROOT : `${IMAGES_ROOT}/${pool}`;
}

/** For messages: "40 MiB are free, of which running copies still need 30 MiB". */
export function describeFree(freeMiB: number, promisedMiB: number, where: MessageLike = ""): MessageLike {
  const free = msg`${floorSize(freeMiB)} are free${where}`;
  return promisedMiB > 0 ? msg`${free}, of which running copies still need ${ceilSize(promisedMiB)}` : free;
}

/** The tables of a qcow2 image in which every cluster is written, if only with zeros. */
export function tablesMiB(sizeMiB: number): number {
  return Math.floor(sizeMiB * TABLES_SHARE);
}

function spareOf(freeMiB: number, promisedMiB: number): number {
  return Math.floor(SPARE_SHARE * Math.max(0, freeMiB - promisedMiB));
}
